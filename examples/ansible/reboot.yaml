# Reboots every host of the inventory in turn. It stops at the first failure, and can be run again. See docs/operations.md.
- name: Inspect the nodes
  hosts: all
  become: true
  gather_subset: [min]
  any_errors_fatal: true
  tasks:
    - name: Inspect the node
      ansible.builtin.import_role: {name: maintenance, tasks_from: inspect}
      vars: {maintenance_action: reboot}

- name: Finish an interrupted maintenance
  hosts: maintenance_unfinished
  become: true
  gather_facts: false
  order: sorted
  serial: 1
  any_errors_fatal: true
  tasks: &maintain
    - name: Take the node out and bring it back
      ansible.builtin.import_role: {name: maintenance, tasks_from: node}
      vars: {maintenance_action: reboot}

- name: Reboot the control-plane nodes
  hosts: maintenance_control_plane
  become: true
  gather_facts: false
  order: sorted
  serial: 1
  any_errors_fatal: true
  tasks: *maintain

- name: Reboot the workers with perch
  hosts: maintenance_perch_workers
  become: true
  gather_facts: false
  order: sorted
  serial: "{{ maintenance_workers_at_once | default(1) }}"
  strategy: host_pinned # A worker with a slot must not wait for one without.
  tasks: *maintain

- name: Reboot the other nodes
  hosts: maintenance_other_nodes
  become: true
  gather_facts: false
  order: sorted
  serial: 1
  any_errors_fatal: true
  tasks: *maintain
