perch_architectures: {x86_64: amd64, aarch64: arm64}
perch_format: "{{ 'deb' if ansible_facts.pkg_mgr == 'apt' else 'rpm' }}"
perch_package: perch_{{ perch_version | regex_replace('^v', '') }}_linux_{{ perch_architectures[ansible_facts.architecture] }}.{{ perch_format }}
perch_package_path: /var/cache/perch.{{ perch_format }}
perch_config_path: /etc/perch/perch.yaml
perch_current_config: "{{ perch_config_file.content | b64decode | from_yaml }}"
perch_merged_config: "{{ perch_current_config | combine(perch_config, recursive=true) }}"
