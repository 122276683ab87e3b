# Clusters often use the same names for their Nodes. With two clusters in one run, kubectl would drain another machine.
# The kubelet reads the machine ID from the same two files (machine_id_file in cAdvisor).
- name: Read the IDs of this boot and this machine
  ansible.builtin.shell: cat /proc/sys/kernel/random/boot_id && { cat /etc/machine-id || cat /var/lib/dbus/machine-id || true; }
  register: maintenance_ids
  changed_when: false
  check_mode: false

- name: Compare the Node with this host
  vars:
    maintenance_node_info: "{{ maintenance_node.status.nodeInfo | default({}) }}"
    maintenance_is_same_boot: "{{ maintenance_node_info.bootID | default('') == maintenance_ids.stdout_lines[0] }}"
    maintenance_is_same_machine: "{{ maintenance_node_info.machineID | default('') in maintenance_ids.stdout_lines[1:] | select | list }}"
    maintenance_is_ready: "{{ maintenance_node.status.conditions | default([]) | selectattr('type', 'eq', 'Ready')
      | selectattr('status', 'eq', 'True') | list | length > 0 }}"
  when: not maintenance_is_same_boot
  block:
    - name: Read the addresses of this host
      ansible.builtin.setup:
        gather_subset: [network]

    # An unready Node may still have the ID of an earlier boot. The machine ID alone proves little, because clones share it.
    - name: Require that the Node is this host
      ansible.builtin.assert:
        that:
          - not maintenance_is_ready
          - maintenance_is_same_machine
          - node_addresses | intersect(host_addresses) | length > 0
        fail_msg: >-
          The Node {{ maintenance_name }} that kubectl finds on {{ maintenance_kubectl_host }} does not have the boot ID of {{ inventory_hostname }},
          so it may be a machine of another cluster. Nothing was changed. {{ maintenance_limit_advice }}
          If this host has just booted, wait a minute and try again. To skip this check, set maintenance_check_identity to false.
        quiet: true
      vars:
        node_addresses: "{{ maintenance_node.status.addresses | default([]) | map(attribute='address') | list }}"
        host_addresses: "{{ ansible_facts.all_ipv4_addresses | default([]) + ansible_facts.all_ipv6_addresses | default([]) }}"
