perch_release_url: https://github.com/perch-gitops/perch/releases/download/{{ perch_version }}
perch_checksum: sha256:{{ perch_release_url }}/SHA256SUMS
perch_repository_url: ""
perch_files: {}
perch_config: {}
perch_setup_args: []
perch_allowed_signers: ""
perch_disable_automatic_reboots: false
