- name: Require the new kubeadm
  ansible.builtin.command: kubeadm version --output=short
  register: maintenance_kubeadm_version
  changed_when: false
  failed_when: maintenance_kubeadm_version.stdout != maintenance_version
  check_mode: false

# No node is held yet, so the commits can still arrive.
- name: Wait until perch has confirmed the target version without emulation
  ansible.builtin.command:
    argv: ["{{ maintenance_perch_program }}", status, --output=json]
  register: maintenance_status
  until: is_confirmed
  retries: "{{ maintenance_timeout_seconds | int // 2 }}"
  delay: 2
  changed_when: false
  check_mode: false
  # The inspection has just read the status, which usually shows the confirmation already.
  when: maintenance_is_control_plane and maintenance_has_perch and not is_confirmed
  vars:
    is_confirmed: "{{ maintenance_status.stdout != ''
      and (maintenance_status.stdout | from_json).kubernetes | default({}) == {'version': maintenance_version[1:], 'upgrade': 'final'}
      and (maintenance_status.stdout | from_json).inFlight is none
      and (maintenance_status.stdout | from_json).newest.barrier is not defined }}"

# kubeadm records the version before its last phases. So an earlier run has finished these steps only if a node has also had its turn.
- name: Run kubeadm for the cluster
  when: >-
    (kubeadm_config.data.ClusterConfiguration | from_yaml).kubernetesVersion != maintenance_version
    or (groups.maintenance_unfinished is not defined and maintenance_control_plane_hosts | intersect(groups.maintenance_done | default([])) == [])
  vars:
    kubeadm_config: "{{ (hostvars[maintenance_control_plane_hosts[0]].maintenance_objects.stdout | from_json)['items']
      | selectattr('metadata.name', 'eq', 'kubeadm-config') | first }}"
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
