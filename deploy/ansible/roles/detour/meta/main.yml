# SPDX-License-Identifier: BSD-3-Clause
---
galaxy_info:
  role_name: detour
  author: detour maintainers
  description: Installs detour on a running cluster without stopping a VM
  license: BSD-3-Clause
  min_ansible_version: "2.14"
  platforms:
    - {name: Debian, versions: [bookworm]}
dependencies: []
