# This job promotes a commit on the default branch to production once staging has run it for ten minutes.
# Append it to gitlab-ci.yml, and copy ../monorepo/promote.sh to the root of the repository.
#
# Protect the environment production, and give it these variables:
#   STAGING_KUBECONFIG, PRODUCTION_KUBECONFIG   of type File: kubeconfigs that may read Nodes and Leases
#   PROMOTION_TOKEN                             a project access token, whose user alone may push to the branch production
promote:
  image: !reference [fleet, image]
  rules:
  - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
    when: manual
    allow_failure: true # The pipelines of other teams do not wait for this job.
  environment: production
  resource_group: production
  timeout: 5h # promote.sh waits up to two hours for each cluster, and GitLab's default is one hour.
  variables:
    GIT_DEPTH: "0" # perch searches the history for the last change to each cluster.
  before_script: !reference [fleet, before_script]
  script:
  - git remote set-url --push origin "https://promotion:$PROMOTION_TOKEN@$CI_SERVER_FQDN/$CI_PROJECT_PATH.git"
  - ./promote.sh "$CI_COMMIT_SHA"
