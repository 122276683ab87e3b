# Does kubeadm's half of an upgrade. It stops at the first failure, and can be run again. See docs/upgrade.md.
#
#   ansible-playbook -i INVENTORY upgrade.yaml -e maintenance_version=v1.37.3 --tags prepare
#   (merge the commits of perch upgrade)
#   ansible-playbook -i INVENTORY upgrade.yaml -e maintenance_version=v1.37.3 --tags finish
- name: Inspect the nodes
  hosts: all
  become: true
  gather_subset: [min]
  any_errors_fatal: true
  tasks:
    - name: Require one part
      ansible.builtin.assert:
        that: ansible_run_tags | list in [['prepare'], ['finish']]
        fail_msg: Pass either --tags prepare or --tags finish.
        quiet: true
      run_once: true # noqa: run-once[task]
      tags: always

    - name: Inspect the node
      ansible.builtin.import_role: {name: maintenance, tasks_from: inspect}
      vars: {maintenance_action: upgrade}
      tags: [prepare, finish]

    - name: Check the cluster
      ansible.builtin.import_role: {name: maintenance, tasks_from: check_cluster}
      tags: [prepare, finish]

    - name: Prepare the upgrade
      ansible.builtin.import_role: {name: maintenance, tasks_from: prepare}
      tags: prepare

    - name: Upgrade the rest of the control plane
      ansible.builtin.import_role: {name: maintenance, tasks_from: control_plane}
      tags: finish

- name: Finish an interrupted maintenance
  hosts: maintenance_unfinished
  become: true
  gather_facts: false
  order: sorted
  serial: 1
  any_errors_fatal: true
  tags: finish
  tasks: &maintain
    - name: Take the node out and bring it back
      ansible.builtin.import_role: {name: maintenance, tasks_from: node}
      vars: {maintenance_action: upgrade}

- name: Upgrade the kubelets of the control-plane nodes
  hosts: maintenance_control_plane
  become: true
  gather_facts: false
  order: sorted
  serial: 1
  any_errors_fatal: true
  tags: finish
  tasks: *maintain

- name: Upgrade the kubelets of the workers with perch
  hosts: maintenance_perch_workers
  become: true
  gather_facts: false
  order: sorted
  serial: "{{ maintenance_workers_at_once | default(1) }}"
  strategy: host_pinned # A worker with a slot must not wait for one without.
  tags: finish
  tasks: *maintain

- name: Upgrade the kubelets of the other nodes
  hosts: maintenance_other_nodes
  become: true
  gather_facts: false
  order: sorted
  serial: 1
  any_errors_fatal: true
  tags: finish
  tasks: *maintain

- name: Load the renewed certificates
  hosts: all
  become: true
  gather_facts: false
  order: sorted
  serial: 1
  any_errors_fatal: true
  tags: finish
  tasks:
    - name: Restart the Pods that still need it, unless a node has failed
      ansible.builtin.import_role: {name: maintenance, tasks_from: certificates}
      vars: {maintenance_action: upgrade}
      when:
        - maintenance_is_control_plane and maintenance_has_perch
        - groups.maintenance_started | default([]) | difference(groups.maintenance_finished | default([])) | length == 0
