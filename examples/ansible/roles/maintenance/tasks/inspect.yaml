- name: Look for an API server
  ansible.builtin.stat:
    path: "{{ maintenance_manifest_dir }}/kube-apiserver.yaml"
  register: maintenance_api_server

# On RHEL, sudo leaves /usr/local/bin out of the PATH.
- name: Look for a perch that is set up
  ansible.builtin.shell: PATH=$PATH:/usr/local/bin:/opt/bin; command -v perch && perch config check --if-set
  register: maintenance_perch
  changed_when: false
  failed_when: false
  check_mode: false

- name: Read the status of perch
  ansible.builtin.command:
    argv: ["{{ maintenance_perch_program }}", status, --output=json]
  register: maintenance_status
  changed_when: false
  failed_when: maintenance_status.stdout == ''
  check_mode: false
  when: maintenance_perch.rc == 0

- name: Remember the kind of node
  ansible.builtin.set_fact:
    maintenance_name: "{{ maintenance_node_name }}"
    maintenance_has_perch: "{{ maintenance_perch.rc == 0 }}"
    maintenance_is_control_plane: "{{ maintenance_api_server.stat.exists }}"

- name: Require a control-plane node, on which kubectl runs
  ansible.builtin.assert:
    that: maintenance_control_plane_hosts | length > 0 or (maintenance_action == 'reboot' and maintenance_kubectl_host != inventory_hostname)
    fail_msg: >-
      No host of this run has {{ maintenance_manifest_dir }}/kube-apiserver.yaml. With --limit,
      {{ 'name a control-plane node with -e maintenance_kubectl_host=HOST' if maintenance_action == 'reboot' else 'include the control-plane nodes' }}.
    quiet: true

- name: Read the Node
  ansible.builtin.import_tasks: read_node.yaml

- name: Check that the Node is this host
  ansible.builtin.import_tasks: check_identity.yaml
  when: maintenance_check_identity | bool

- name: Require perch on a node whose agent has labeled it
  ansible.builtin.assert:
    that: maintenance_has_perch or 'perch/group' not in maintenance_node.metadata.labels | default({})
    fail_msg: >-
      An agent has labeled this Node, but perch is not on the PATH, or `perch config check` fails. If you have removed perch,
      run `kubectl label node {{ maintenance_name }} perch/group-`.
    quiet: true

# A node that an earlier run has left behind goes first, because the others would wait for its slot.
- name: Sort the node into a group
  ansible.builtin.group_by:
    key: >-
      maintenance_{{ 'unfinished' if is_cordoned_by_us or is_held_by_us
      else 'done' if maintenance_action == 'upgrade' and maintenance_node.status.nodeInfo.kubeletVersion == maintenance_version
      else 'control_plane' if maintenance_is_control_plane
      else 'perch_workers' if maintenance_has_perch
      else 'other_nodes' }}
  vars:
    is_cordoned_by_us: "{{ maintenance_node.metadata.annotations[maintenance_annotation] | default('') == maintenance_reason }}"
    is_held_by_us: "{{ (maintenance_status.stdout | default('{}') | from_json).maintenance.reason | default('') == maintenance_reason }}"
  changed_when: false
