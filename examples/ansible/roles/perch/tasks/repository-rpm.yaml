- name: Create the directories for dnf's keys and repositories
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    mode: "0755"
  loop: [/etc/pki/rpm-gpg, /etc/yum.repos.d]

# includepkgs keeps `dnf upgrade` from installing another version than perch_version.
- name: Configure the dnf repository
  ansible.builtin.copy:
    content: "{{ item.content }}"
    dest: "{{ item.dest }}"
    mode: "0644"
  loop:
    - dest: /etc/pki/rpm-gpg/perch.asc
      content: "{{ perch_repository_key | trim }}\n"
    - dest: /etc/yum.repos.d/perch.repo
      content: |
        [perch]
        name=perch
        baseurl={{ perch_repository_url }}/rpm
        gpgkey=file:///etc/pki/rpm-gpg/perch.asc
        gpgcheck=1
        repo_gpgcheck=1
        metadata_expire=1h
        includepkgs=perch-{{ perch_version_number }}
  loop_control:
    label: "{{ item.dest }}"
  register: perch_repository

# dnf keeps a copy of the key with the repository's cache, and does not update it when the key is extended.
# A handler would remove that copy too late, after the installation.
- name: Find dnf's caches of the repository # noqa: no-handler
  ansible.builtin.find:
    paths: /var/cache/dnf
    patterns: perch-*
    file_type: directory
  register: perch_caches
  when: perch_repository is changed

- name: Remove those caches
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop: "{{ perch_caches.files | default([]) | map(attribute='path') | list }}"

- name: Install the rpm from the repository
  ansible.builtin.dnf:
    name: perch-{{ perch_version_number }}
    update_cache: true
  register: perch_install
  when: not (ansible_check_mode and perch_repository is changed)
