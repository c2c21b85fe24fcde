# SPDX-License-Identifier: BSD-3-Clause
"""mock-health.py DIRECTORY NET PORT N: answers HTTP at NET.2 to NET.N.

The answer at NET.7 is the file DIRECTORY/7.  Without that file, the address
accepts connections and never answers.
"""
import asyncio
import sys
from pathlib import Path


async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    address = writer.get_extra_info("sockname")[0]
    file = Path(sys.argv[1], address.rpartition(".")[2])
    try:
        await reader.readuntil(b"\r\n\r\n")
        if file.exists():
            writer.write(b"HTTP/1.0 200 OK\r\n\r\n" + file.read_bytes())
            await writer.drain()
        else:
            await reader.read()
    except (OSError, EOFError):
        pass
    writer.close()


async def main() -> None:
    addresses = [f"{sys.argv[2]}.{i}" for i in range(2, int(sys.argv[4]) + 1)]
    server = await asyncio.start_server(answer, addresses, int(sys.argv[3]))
    await server.serve_forever()


asyncio.run(main())
