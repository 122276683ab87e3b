# Kubernetes has a package repository for each minor version. These tasks expect the node to use that of the target.
- name: Install the package with apt
  when: ansible_facts.pkg_mgr == 'apt'
  block:
    - name: Install the deb
      ansible.builtin.apt:
        name: "{{ maintenance_package }}={{ maintenance_version[1:] }}-*"
        update_cache: true
        allow_change_held_packages: true
        policy_rc_d: 101 # The package must not restart the kubelet.
      environment:
        NEEDRESTART_SUSPEND: "1" # Neither must needrestart, which ignores policy-rc.d.

    - name: Hold the deb
      ansible.builtin.dpkg_selections:
        name: "{{ maintenance_package }}"
        selection: hold

- name: Install the package with dnf
  ansible.builtin.dnf:
    name: "{{ maintenance_package }}-{{ maintenance_version[1:] }}"
    disable_excludes: all # The repository may have any name.
  when: ansible_facts.pkg_mgr != 'apt'
