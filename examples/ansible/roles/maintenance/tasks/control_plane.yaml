- name: Require the new kubeadm
  ansible.builtin.command: kubeadm version --output=short
  register: maintenance_kubeadm_version
  changed_when: false
  failed_when: maintenance_kubeadm_version.stdout != maintenance_version
  check_mode: false

# No node is held yet, so the commits can still arrive.
- name: Wait until perch has confirmed the target version without emulation
  ansible.builtin.command: perch status --output=json
  register: maintenance_status
  until: >-
    maintenance_status.stdout != ''
    and (maintenance_status.stdout | from_json).kubernetes | default({}) == {'version': maintenance_version[1:], 'upgrade': 'final'}
    and (maintenance_status.stdout | from_json).inFlight is none
    and (maintenance_status.stdout | from_json).newest.barrier is not defined
  retries: "{{ maintenance_timeout_seconds | int // 5 }}"
  delay: 5
  changed_when: false
  check_mode: false
  when: maintenance_is_control_plane and maintenance_has_perch

# A node's turn comes only after these steps, so an earlier run that has reached one has finished them.
- name: Run kubeadm for the cluster
  when: groups.maintenance_unfinished is not defined and maintenance_control_plane_hosts | intersect(groups.maintenance_done | default([])) == []
  block:
    - name: Upgrade the add-ons, the RBAC rules and kubeadm's configuration
      ansible.builtin.command:
        argv: "{{ ['kubeadm', 'upgrade', 'apply', maintenance_version, '--yes'] + maintenance_kubeadm_flags
          + (['--skip-phases=control-plane'] if maintenance_has_perch else []) }}"
      changed_when: true
      when: inventory_hostname == maintenance_control_plane_hosts[0]

    - name: Upgrade the other control planes without perch
      ansible.builtin.command:
        argv: "{{ ['kubeadm', 'upgrade', 'node'] + maintenance_kubeadm_flags }}"
      throttle: 1
      changed_when: true
      when: inventory_hostname in maintenance_control_plane_hosts[1:] and not maintenance_has_perch
