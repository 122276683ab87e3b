# This pipeline validates each merge request to a fleet repository and posts a summary of its effect.
# Copy it to .gitlab-ci.yml. If the fleet file lists no nodes, add --nodes FILE to both commands.
# A job token cannot comment, so set the masked variable PERCH_COMMENT_TOKEN to a project access token with the scope api
# and the role Reporter. Without it, the summary is only an artifact.
variables:
  # Use the version that your nodes run, so that CI applies the same checks as they do.
  PERCH_VERSION: 0.12.0
  PERCH_RELEASES: https://github.com/perch-gitops/perch/releases/download

fleet:
  image: buildpack-deps:stable-scm # Any Debian image with Git and curl works.
  services: ["docker:dind"] # This needs a privileged runner. Without one, remove it and --check-flags.
  rules:
  - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  variables:
    GIT_DEPTH: "0" # perch needs the base commit of the merge request.
    DOCKER_HOST: tcp://docker:2375
    DOCKER_TLS_CERTDIR: ""
  before_script:
  - cd "$(mktemp -d)"
  - archive=perch_${PERCH_VERSION}_linux_amd64.tar.gz
  - curl -fsSL -O "$PERCH_RELEASES/v$PERCH_VERSION/$archive" -O "$PERCH_RELEASES/v$PERCH_VERSION/SHA256SUMS"
  - sha256sum --check --ignore-missing SHA256SUMS
  - tar -xzf "$archive" bin/perch
  - export PATH="$PWD/bin:$PATH"
  - cd "$CI_PROJECT_DIR"
  script:
  - git fetch -q origin "+refs/heads/$CI_MERGE_REQUEST_TARGET_BRANCH_NAME:refs/remotes/origin/$CI_MERGE_REQUEST_TARGET_BRANCH_NAME"
  - base=origin/$CI_MERGE_REQUEST_TARGET_BRANCH_NAME
  # HEAD is the unmerged source branch, but the nodes get the result of the merge.
  - git -c user.name=perch -c user.email=perch@example.com merge -q --no-edit "$base"
  # Only a usage error, which is exit code 2, ends the job here.
  - perch diff "$base" HEAD . -o markdown > perch.md || [ $? -ne 2 ]
  - cat perch.md
  - >-
    [ -z "$PERCH_COMMENT_TOKEN" ] || curl -fsS -o /dev/null --oauth2-bearer "$PERCH_COMMENT_TOKEN" --data-urlencode body@perch.md
    "$CI_API_V4_URL/projects/$CI_MERGE_REQUEST_PROJECT_ID/merge_requests/$CI_MERGE_REQUEST_IID/notes"
  - command -v docker || { apt-get update -q && apt-get install -qy --no-install-recommends docker-cli; }
  # This fails if a node would refuse the change, or if a changed component rejects its flags in its own image.
  - perch validate . --since "$base" --check-flags docker
  artifacts:
    paths: [perch.md]
    expose_as: Pod restarts
    when: always
