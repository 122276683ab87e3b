- name: Get the Node
  ansible.builtin.command:
    argv: "{{ maintenance_kubectl + ['get', 'node', maintenance_name, '--output=json'] }}"
  delegate_to: "{{ maintenance_kubectl_host }}"
  register: maintenance_node_json
  until: maintenance_node_json.rc == 0
  retries: 6
  changed_when: false
  check_mode: false

- name: Remember the Node
  ansible.builtin.set_fact:
    maintenance_node: "{{ maintenance_node_json.stdout | from_json }}"
