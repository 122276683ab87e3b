# A Pod that neither a commit nor the new kubelet has restarted still uses its certificates from before the renewal. With
# certificates.restart, the agent restarts it by itself, and does not warn.
- name: Read the warnings of perch
  ansible.builtin.command:
    argv: ["{{ maintenance_perch_program }}", status, --output=json]
  register: maintenance_status
  changed_when: false
  failed_when: maintenance_status.stdout == ''
  check_mode: false

- name: Restart each Pod that has an old certificate
  ansible.builtin.command:
    argv: "{{ [maintenance_perch_program, 'restart', '--pod', item, '--reason', maintenance_reason, '--wait']
      + maintenance_hold_args | intersect(['--alone']) }}"
  loop: "{{ (maintenance_status.stdout | default('{}') | from_json).lastSync.warnings | default([], true)
    | selectattr('restartPod', 'defined') | map(attribute='restartPod') | list }}"
  timeout: "{{ maintenance_timeout_seconds }}"
  changed_when: true
