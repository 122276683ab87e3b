- name: Try the drain
  ansible.builtin.command:
    argv: "{{ maintenance_drain + ['--dry-run=server', maintenance_drain_timeout_flag] }}"
  delegate_to: "{{ maintenance_kubectl_host }}"
  register: maintenance_drain_result
  changed_when: false
  failed_when: false
  check_mode: false

- name: Check that the node can be drained
  ansible.builtin.assert:
    that: maintenance_drain_result.rc == 0
    fail_msg: >-
      {{ maintenance_drain_result.stderr }}
      Pass flags for the drain in maintenance_drain_args, such as [--delete-emptydir-data] if Pods may lose the content of their emptyDir volumes.
    quiet: true
