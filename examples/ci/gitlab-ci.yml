# This pipeline validates each merge request to a fleet repository and posts a summary of its effect.
# Copy it to .gitlab-ci.yml. If the fleet file lists no nodes, add --nodes FILE to both commands.
# A job token cannot comment, so set the masked variable PERCH_COMMENT_TOKEN to a project access token with the scope api
# and the role Reporter. Without it, the summary is only an artifact.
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
  # Only a usage error, which is exit code 2, ends the job here.
  - perch diff "$base" HEAD . -o markdown > perch.md || [ $? -ne 2 ]
  - cat perch.md
  - >-
    [ -z "$PERCH_COMMENT_TOKEN" ] || curl -fsS -o /dev/null --oauth2-bearer "$PERCH_COMMENT_TOKEN" --data-urlencode body@perch.md
    "$CI_API_V4_URL/projects/$CI_MERGE_REQUEST_PROJECT_ID/merge_requests/$CI_MERGE_REQUEST_IID/notes"
  # This fails if a node would refuse the change.
  - perch validate . --since "$base"
  artifacts:
    paths: [perch.md]
    expose_as: Pod restarts
    when: always
