# These tasks hide the configuration, because the URL of a notification may be a secret.
- name: Read the agent configuration
  ansible.builtin.slurp:
    src: "{{ perch_config_path }}"
  register: perch_config_file
  no_log: true

- name: Change the agent configuration
  when: perch_merged_config != perch_current_config
  block:
    # Before the first `perch setup`, the file lacks the URL and the settings with which perch reaches this node's kubelet.
    - name: Check the new agent configuration
      ansible.builtin.command:
        argv: "{{ ['perch', 'config', 'check', '--config', '/dev/stdin'] + ([] if perch_can_check_host else ['--offline']) }}"
        stdin: "{{ perch_merged_config | combine({'source': {'url': perch_url}}, recursive=true) | to_nice_yaml(indent=2) }}"
      check_mode: false
      changed_when: false

    - name: Read the permissions of the agent configuration
      ansible.builtin.stat:
        path: "{{ perch_config_path }}"
      register: perch_config_stat

    - name: Write the agent configuration # noqa: jinja[invalid]
      ansible.builtin.copy:
        content: "{{ perch_merged_config | to_nice_yaml(indent=2) }}"
        dest: "{{ perch_config_path }}"
        mode: "{{ perch_config_stat.stat.mode }}"
        backup: true # The new file has no comments.
      diff: false
      no_log: true

    # Unlike a reload, a restart fails if the agent cannot apply a setting. It restarts no Pod.
    - name: Restart a running agent # noqa: command-instead-of-module
      ansible.builtin.command: systemctl try-restart perch.service
      changed_when: true
