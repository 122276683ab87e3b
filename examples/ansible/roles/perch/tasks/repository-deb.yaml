- name: Create the directory for apt's keys
  ansible.builtin.file:
    path: /etc/apt/keyrings
    state: directory
    mode: "0755"

# The preference keeps `apt upgrade` from installing another version than perch_version.
- name: Configure the apt repository
  ansible.builtin.copy:
    content: "{{ item.content }}"
    dest: "{{ item.dest }}"
    mode: "0644"
  loop:
    - dest: /etc/apt/keyrings/perch.asc
      content: "{{ perch_repository_key | trim }}\n"
    - dest: /etc/apt/sources.list.d/perch.list
      content: |
        deb [signed-by=/etc/apt/keyrings/perch.asc] {{ perch_repository_url }}/deb stable main
    - dest: /etc/apt/preferences.d/perch
      content: |
        Package: perch
        Pin: version {{ perch_version_number }}-1
        Pin-Priority: 990
  loop_control:
    label: "{{ item.dest }}"
  register: perch_repository

- name: Install the deb from the repository
  ansible.builtin.apt:
    name: perch={{ perch_version_number }}-1
    update_cache: true
  environment:
    NEEDRESTART_SUSPEND: "1" # Otherwise, needrestart may restart the kubelet or the runtime on several nodes at once.
  register: perch_install
  when: not (ansible_check_mode and perch_repository is changed)
