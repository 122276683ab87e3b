- name: Wait until the cluster can spare this node, and hold it
  ansible.builtin.command:
    argv: "{{ [maintenance_perch_program, 'hold', '--slot', '--reason', maintenance_reason, maintenance_timeout_flag] + maintenance_hold_args }}"
  changed_when: true
  when: maintenance_has_perch
