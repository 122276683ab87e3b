# These are the steps of the production checklist that no commit can do. Each runs only if its variable is set.
- name: Write the keys that may sign commits
  ansible.builtin.copy:
    content: "{{ perch_allowed_signers | trim }}\n"
    dest: "{{ perch_signers_path }}"
    owner: root
    group: root
    mode: "0644"
    backup: true
  register: perch_signers_file
  when: perch_allowed_signers | length > 0

# An existing directory keeps its owner and mode, because it may belong to node_exporter's package.
- name: Create the directory for the metrics file
  ansible.builtin.command:
    argv: [install, -d, -m, "0755", "{{ perch_config.metrics.textfile | dirname }}"]
    creates: "{{ perch_config.metrics.textfile | dirname }}"
  register: perch_textfile_dir
  when: perch_config.metrics.textfile | default('') | length > 0

- name: Turn off automatic reboots
  when: perch_disable_automatic_reboots | bool
  block:
    # apt reads its files in alphabetical order, and the last value wins.
    - name: Keep unattended-upgrades from rebooting
      ansible.builtin.copy:
        content: |
          Unattended-Upgrade::Automatic-Reboot "false";
        dest: /etc/apt/apt.conf.d/zz-perch-no-automatic-reboot
        mode: "0644"
      when: perch_format == 'deb'

    - name: Find the configuration of dnf-automatic
      ansible.builtin.stat:
        path: /etc/dnf/automatic.conf
      register: perch_dnf_automatic

    - name: Keep dnf-automatic from rebooting
      ansible.builtin.replace:
        path: /etc/dnf/automatic.conf
        regexp: ^reboot[ \t]*=(?![ \t]*never\b).*
        replace: reboot = never
        backup: true
      when: perch_dnf_automatic.stat.exists
