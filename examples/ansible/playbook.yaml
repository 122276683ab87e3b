# Installs or upgrades perch on every host of the inventory. See roles/perch/README.md.
- name: Install perch
  hosts: all
  become: true
  # One node goes first, and a failure stops the remaining batches.
  serial: [1, 20%]
  max_fail_percentage: 0
  roles: [perch]
