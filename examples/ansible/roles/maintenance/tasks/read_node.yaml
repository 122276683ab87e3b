- name: Get the Node
  ansible.builtin.command:
    argv: "{{ maintenance_kubectl + ['get', 'node', maintenance_name, '--output=json', '--ignore-not-found'] }}"
  delegate_to: "{{ maintenance_kubectl_host }}"
  register: maintenance_node_json
  # A cloud controller may delete the Node of a machine that restarts. Only a Node that is missing at the start is not awaited.
  until: maintenance_node_json.rc == 0 and (maintenance_node_json.stdout != '' or maintenance_node is not defined)
  retries: 6
  changed_when: false
  check_mode: false

- name: Require the Node
  ansible.builtin.assert:
    that: maintenance_node_json.stdout != ''
    fail_msg: >-
      kubectl on {{ maintenance_kubectl_host }} finds no Node {{ maintenance_name }}. If the Node of {{ inventory_hostname }} has another name,
      set maintenance_node_name. {{ maintenance_limit_advice }}
    quiet: true

- name: Remember the Node
  ansible.builtin.set_fact:
    maintenance_node: "{{ maintenance_node_json.stdout | from_json }}"
