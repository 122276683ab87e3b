# This pipeline validates each merge request to a fleet repository and reports which Pods would restart on which nodes.
# Copy it to .gitlab-ci.yml. If the fleet file lists no nodes, add --nodes FILE to both commands.
variables:
  # Pin the version or commit that your nodes run, so that CI applies the same checks as they do.
  PERCH_VERSION: latest

fleet:
  image: golang:1.26
  rules:
  - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  variables:
    GIT_DEPTH: "0" # perch needs the base commit of the merge request.
    GOTOOLCHAIN: auto # Download a newer Go toolchain if perch requires one.
  script:
  - go install "github.com/perch-gitops/perch/cmd/perch@$PERCH_VERSION"
  - git fetch -q origin "+refs/heads/$CI_MERGE_REQUEST_TARGET_BRANCH_NAME:refs/remotes/origin/$CI_MERGE_REQUEST_TARGET_BRANCH_NAME"
  # HEAD is the unmerged source branch, so both commands compare it with the merge base.
  - base=$(git merge-base "origin/$CI_MERGE_REQUEST_TARGET_BRANCH_NAME" HEAD)
  - perch validate . --since "$base"
  # Exit code 6 means that there are changes.
  - perch diff "origin/$CI_MERGE_REQUEST_TARGET_BRANCH_NAME" HEAD . --merge-base -o markdown > perch.md || [ $? -eq 6 ]
  - cat perch.md
  artifacts:
    paths: [perch.md]
    expose_as: Pod restarts
    when: always
