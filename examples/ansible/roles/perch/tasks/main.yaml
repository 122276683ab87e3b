- name: Install the package from the repository
  ansible.builtin.include_tasks: repository-{{ perch_format }}.yaml
  when: perch_has_repository

- name: Download the package
  ansible.builtin.get_url:
    url: "{{ perch_release_url }}/{{ perch_package }}"
    dest: "{{ perch_package_path }}"
    checksum: "{{ perch_checksum }}"
    mode: "0644"
  register: perch_download
  when: not perch_has_repository

# In check mode, a new package is neither downloaded nor installed, so the remaining tasks could not predict anything.
- name: Install and set up perch
  when: not (ansible_check_mode and perch_has_new_package)
  block:
    - name: Install the deb
      ansible.builtin.apt:
        deb: "{{ perch_package_path }}"
      environment:
        NEEDRESTART_SUSPEND: "1" # Otherwise, needrestart may restart the kubelet or the runtime on several nodes at once.
      when: perch_format == 'deb' and not perch_has_repository

    - name: Install the rpm
      ansible.builtin.dnf:
        name: "{{ perch_package_path }}"
        disable_gpg_check: true # The checksum has verified the package, which has no signature of its own.
      when: perch_format == 'rpm' and not perch_has_repository

    - name: Write the credentials and keys
      ansible.builtin.copy:
        content: "{{ perch_files[item] }}"
        dest: /etc/perch/{{ item }}
        owner: root
        group: root
        mode: "0600"
      loop: "{{ perch_files.keys() | list }}"
      diff: false
      no_log: true

    - name: Prepare the node for production
      ansible.builtin.import_tasks: production.yaml

    - name: Merge the settings into the agent configuration
      ansible.builtin.include_tasks: config.yaml
      when: perch_config | length > 0

    # The command fails, and leaves the agent stopped, if the first sync would restart a Pod.
    - name: Run perch setup
      ansible.builtin.command:
        argv: "{{ ['perch', 'setup', '--output=json', '--url', perch_url] + perch_signers_args + perch_setup_args
          + (['--dry-run'] if ansible_check_mode else []) }}"
      check_mode: false
      register: perch_setup
      changed_when: perch_setup.stdout != '' and (perch_setup.stdout | from_json).actions | length > 0

    - name: Show the warnings of the checks
      ansible.builtin.debug:
        msg: "{{ perch_warnings }}"
      when: perch_warnings | length > 0

    - name: Show how to enroll the node
      ansible.builtin.debug:
        msg: "The agent waits until a cluster administrator runs: {{ (perch_setup.stdout | from_json).enrollCommand }}"
      when: "'enrollCommand' in (perch_setup.stdout | from_json)"
