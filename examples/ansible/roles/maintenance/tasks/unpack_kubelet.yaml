# These tasks put the kubelet of maintenance_version at maintenance_unpack_dir/kubelet, and install nothing.
- name: Unpack the deb
  ansible.builtin.shell:
    cmd: |
      set -e
      apt-get download {{ ('kubelet=' + maintenance_version[1:] + '-*') | quote }}
      dpkg-deb --extract kubelet_*.deb package
      mv package/usr/bin/kubelet .
    chdir: "{{ maintenance_unpack_dir }}"
  changed_when: false
  when: ansible_facts.pkg_mgr == 'apt'

- name: Unpack the package with dnf
  when: ansible_facts.pkg_mgr != 'apt'
  block:
    - name: Download the rpm
      ansible.builtin.dnf:
        name: kubelet-{{ maintenance_version[1:] }}
        disable_excludes: all # The repository may have any name.
        download_only: true
        download_dir: "{{ maintenance_unpack_dir }}"
      changed_when: false

    - name: Unpack the rpm
      ansible.builtin.shell:
        cmd: |
          set -e
          rpm2archive - <"$(echo kubelet-[0-9]*.rpm)" >package.tgz
          tar -xf package.tgz ./usr/bin/kubelet
          mv usr/bin/kubelet .
        chdir: "{{ maintenance_unpack_dir }}"
      changed_when: false
