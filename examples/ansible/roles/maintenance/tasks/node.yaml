# Ansible ignores any_errors_fatal for the workers, because they proceed independently of each other.
- name: Stop if an earlier node has failed
  ansible.builtin.assert:
    that: groups.maintenance_started | default([]) | difference(groups.maintenance_finished | default([]) + ansible_play_batch) | length == 0
    fail_msg: This node was left alone, because an earlier one has failed.
    quiet: true

- name: Remember that the node has started
  ansible.builtin.group_by:
    key: maintenance_started
  changed_when: false

# A disruption budget may first have to recover from the previous node.
- name: Try the drain before a reboot takes a slot
  ansible.builtin.import_tasks: check_drain.yaml
  vars: {maintenance_drain_timeout_flag: "{{ maintenance_timeout_flag }}"}
  when: maintenance_action == 'reboot' and 'maintenance_unfinished' not in group_names

- name: Take a turn
  ansible.builtin.import_tasks: hold.yaml

- name: Read the Node
  ansible.builtin.import_tasks: read_node.yaml

- name: Mark the Node, unless an operator has cordoned it
  ansible.builtin.command:
    argv: "{{ maintenance_kubectl + ['annotate', '--overwrite', 'node', maintenance_name, maintenance_annotation + '=' + maintenance_reason] }}"
  delegate_to: "{{ maintenance_kubectl_host }}"
  changed_when: true
  when: not maintenance_node.spec.unschedulable | default(false)

- name: Drain the node
  ansible.builtin.command:
    argv: "{{ maintenance_drain + [maintenance_timeout_flag] }}"
  delegate_to: "{{ maintenance_kubectl_host }}"
  changed_when: true

- name: Upgrade the kubelet's configuration and package
  when: maintenance_action == 'upgrade'
  block:
    - name: Run kubeadm for the node
      ansible.builtin.command:
        argv: "{{ ['kubeadm', 'upgrade', 'node', '--skip-phases=control-plane'] + maintenance_kubeadm_flags }}"
      changed_when: true

    - name: Install the kubelet and kubectl
      ansible.builtin.include_tasks: "{{ maintenance_install_tasks }}"
      loop: [kubelet, kubectl]
      loop_control: {loop_var: maintenance_package}

# The drain may have taken long.
- name: Check the cluster again
  ansible.builtin.import_tasks: hold.yaml

- name: Restart the kubelet or the machine
  ansible.builtin.include_tasks:
    file: "{{ maintenance_restart_kubelet_tasks if maintenance_action == 'upgrade' else maintenance_reboot_tasks }}"

- name: Read the ID of this boot
  ansible.builtin.slurp:
    src: /proc/sys/kernel/random/boot_id
  register: maintenance_boot_id
  when: maintenance_action == 'reboot'

# Until the kubelet reports, its Node is still ready from before.
- name: Wait for the Node
  ansible.builtin.command:
    argv: "{{ maintenance_kubectl + ['wait', 'node/' + maintenance_name, '--for=' + item, '--timeout=30s'] }}"
  delegate_to: "{{ maintenance_kubectl_host }}"
  loop:
    - "{{ 'jsonpath={.status.nodeInfo.kubeletVersion}=' + maintenance_version if maintenance_action == 'upgrade'
      else 'jsonpath={.status.nodeInfo.bootID}=' + maintenance_boot_id.content | b64decode | trim }}"
    - condition=Ready
  register: maintenance_wait
  until: maintenance_wait.rc == 0
  retries: "{{ maintenance_timeout_seconds | int // 30 }}"
  changed_when: false

- name: Release the node, and wait for its Pods and its etcd member
  ansible.builtin.command:
    argv: ["{{ maintenance_perch_program }}", release, --reason, "{{ maintenance_reason }}", --wait, "{{ maintenance_timeout_flag }}"]
  changed_when: true
  when: maintenance_has_perch

- name: Wait for the control plane of a node without perch
  ansible.builtin.command:
    argv: "{{ maintenance_kubectl + ['wait', 'pods', '--namespace=kube-system', '--selector=tier=control-plane',
      '--field-selector=spec.nodeName=' + maintenance_name, '--for=condition=Ready', '--timeout=30s'] }}"
  delegate_to: "{{ maintenance_kubectl_host }}"
  register: maintenance_wait
  until: maintenance_wait.rc == 0
  retries: "{{ maintenance_timeout_seconds | int // 30 }}"
  changed_when: false
  when: maintenance_is_control_plane and not maintenance_has_perch

- name: Read the Node again
  ansible.builtin.import_tasks: read_node.yaml

- name: Uncordon the Node if this playbook has cordoned it
  ansible.builtin.command:
    argv: "{{ maintenance_kubectl + ['patch', 'node', maintenance_name, '--patch', patch | to_json] }}"
  vars:
    patch: "{{ {'metadata': {'annotations': {maintenance_annotation: none}}, 'spec': {'unschedulable': none}} }}"
  delegate_to: "{{ maintenance_kubectl_host }}"
  changed_when: true
  when: maintenance_node.metadata.annotations[maintenance_annotation] | default('') == maintenance_reason

- name: Remember that the node has finished
  ansible.builtin.group_by:
    key: maintenance_finished
  changed_when: false
