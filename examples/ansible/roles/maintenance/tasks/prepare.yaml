- name: Install kubeadm
  ansible.builtin.include_tasks: "{{ maintenance_install_tasks }}"
  vars: {maintenance_package: kubeadm}

- name: Run kubeadm's preflight checks
  ansible.builtin.command:
    argv: "{{ ['kubeadm', 'upgrade', 'node', 'phase', 'preflight'] + maintenance_preflight_flags }}"
  changed_when: false

# An objection, such as a CoreDNS that kubeadm cannot migrate, must come while the upgrade can still be called off.
- name: Run kubeadm's preflight checks of the cluster
  ansible.builtin.command:
    argv: "{{ ['kubeadm', 'upgrade', 'apply', 'phase', 'preflight', maintenance_version, '--yes'] + maintenance_preflight_flags }}"
  changed_when: false
  when: inventory_hostname == maintenance_control_plane_hosts[0]

- name: Check the settings of the new kubelet
  ansible.builtin.import_tasks: check_kubelet.yaml
  when: maintenance_check_kubelet | bool and 'maintenance_done' not in group_names and not ansible_check_mode

- name: Try the drain
  ansible.builtin.import_tasks: check_drain.yaml
  vars: {maintenance_drain_timeout_flag: --timeout=1m}

# Without perch, kubeadm renews them in its phase control-plane.
- name: Renew the certificates
  ansible.builtin.command: kubeadm certs renew all
  changed_when: true
  when: maintenance_is_control_plane and maintenance_has_perch and maintenance_renew_certificates | bool

- name: Name the next step
  when: inventory_hostname == maintenance_control_plane_hosts[0] and maintenance_has_perch
  block:
    - name: List the images of the target
      ansible.builtin.command:
        argv: [kubeadm, config, images, list, --kubernetes-version, "{{ maintenance_version }}"]
      register: maintenance_images
      changed_when: false
      check_mode: false

    - name: Print the command for the commits
      ansible.builtin.debug:
        msg: >-
          In a clone, run `perch upgrade --to {{ maintenance_version }} --etcd {{ maintenance_images.stdout | regex_search('(?<=/etcd:)[^ \n]+') }}`
          and merge its commit, until no steps remain. Omit --etcd if yours is newer. Then run this playbook with --tags finish.
