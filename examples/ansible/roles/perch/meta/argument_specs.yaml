argument_specs:
  main:
    short_description: Installs perch, and sets it up with `perch setup`.
    options:
      perch_version:
        description: The tag of the release, such as v0.12.0.
        type: str
        required: true
      perch_url:
        description: The URL of the fleet repository.
        type: str
        required: true
      perch_setup_args:
        description: Additional arguments for `perch setup`.
        type: list
        elements: str
      perch_config:
        description: Settings to merge into the agent configuration. A list replaces the existing one.
        type: dict
      perch_allowed_signers:
        description: The SSH keys that may sign commits, in the format of an allowed signers file. If it is set, the nodes require signatures.
        type: str
      perch_disable_automatic_reboots:
        description: Whether to keep unattended-upgrades and dnf-automatic from rebooting the node.
        type: bool
      perch_release_url:
        description: The URL of a directory that holds the files of the release.
        type: str
      perch_checksum:
        description: The checksum of the package, or the URL of a checksum file, in the format of the get_url module.
        type: str
      perch_repository_url:
        description: The URL of perch's apt and dnf repositories. If it is set, the role installs from there instead of downloading a release.
        type: str
      perch_repository_key:
        description: The public key of the repositories, in ASCII armor. Required with perch_repository_url.
        type: str
      # perch_files is not listed, because Ansible would print its content if the validation failed.
