perch_architectures: {x86_64: amd64, aarch64: arm64}
perch_format: "{{ 'deb' if ansible_facts.pkg_mgr == 'apt' else 'rpm' }}"
perch_version_number: "{{ perch_version | regex_replace('^v', '') }}"
perch_package: perch_{{ perch_version_number }}_linux_{{ perch_architectures[ansible_facts.architecture] }}.{{ perch_format }}
perch_package_path: /var/cache/perch.{{ perch_format }}
perch_has_repository: "{{ perch_repository_url | length > 0 }}"
perch_has_new_package: "{{ (perch_install is changed or perch_install is skipped) if perch_has_repository else (perch_download is changed) }}"
perch_config_path: /etc/perch/perch.yaml
perch_current_config: "{{ perch_config_file.content | b64decode | from_yaml }}"
# to_json decrypts !vault values, which to_nice_yaml of ansible-core 2.20 would write encrypted.
perch_merged_config: "{{ perch_current_config | combine(perch_config | to_json | from_json, recursive=true) }}"
perch_signers_path: /etc/perch/allowed_signers
# In check mode, a new file or directory does not exist, so perch cannot check it.
perch_has_signers: "{{ perch_allowed_signers | length > 0 and not (ansible_check_mode and perch_signers_file is changed) }}"
perch_signers_args: "{{ ['--allowed-signers', perch_signers_path] if perch_has_signers else [] }}"
perch_can_check_host: "{{ perch_current_config.source.url is defined and not (ansible_check_mode and perch_textfile_dir is changed) }}"
perch_warnings: "{{ (perch_setup.stdout | from_json).checks | selectattr('status', 'eq', 'warn') | list }}"
