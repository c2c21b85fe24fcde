-- SPDX-License-Identifier: BSD-3-Clause
-- Five payments a second.  psql prints each ID once its commit is acknowledged.
select pay((random() * 9999)::int, 1 + (random() * 999)::int) \watch 0.2
