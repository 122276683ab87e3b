- name: Wait until the cluster can spare this node, and hold it
  ansible.builtin.command:
    argv: "{{ [maintenance_perch_program, 'hold', '--slot', '--reason', maintenance_reason, maintenance_timeout_flag] + maintenance_hold_args
      + (['--keep-pods'] if maintenance_action == 'upgrade' and maintenance_keep_pods | bool else []) }}"
  register: maintenance_hold
  changed_when: true
  when: maintenance_has_perch

- name: Show the waits and warnings of perch
  ansible.builtin.debug:
    var: maintenance_hold.stderr_lines
  when: maintenance_hold.stderr | default('') != ''
