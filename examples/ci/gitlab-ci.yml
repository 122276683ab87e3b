# Checks each merge request of a fleet repository: what every node would run, and which Pods would restart where.
# Copy this to .gitlab-ci.yml, and keep nodes.yaml beside perch.yaml.
variables:
  # Write the version or commit that your nodes run: what it checks is then what they check.
  PERCH_VERSION: latest

fleet:
  image: golang:1.26
  rules:
  - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  variables:
    GIT_DEPTH: "0" # perch reads the commit that the merge request is compared with
    GOTOOLCHAIN: auto # the go command fetches a newer one where perch needs it
  script:
  - go install "github.com/perch-gitops/perch/cmd/perch@$PERCH_VERSION"
  - git fetch -q origin "+refs/heads/$CI_MERGE_REQUEST_TARGET_BRANCH_NAME:refs/remotes/origin/$CI_MERGE_REQUEST_TARGET_BRANCH_NAME"
  # HEAD is the branch by itself, so both commands compare it with the commit at which it left the target.
  - base=$(git merge-base "origin/$CI_MERGE_REQUEST_TARGET_BRANCH_NAME" HEAD)
  - perch validate . --nodes nodes.yaml --since "$base"
  # Exit code 6 means that there are changes.
  - perch diff "origin/$CI_MERGE_REQUEST_TARGET_BRANCH_NAME" HEAD . --nodes nodes.yaml --merge-base -o markdown > perch.md || [ $? -eq 6 ]
  - cat perch.md
  artifacts:
    paths: [perch.md]
    expose_as: Which Pods would restart
    when: always
