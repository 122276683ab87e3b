# These jobs promote a commit on the default branch to one cluster each, once staging has run it for ten minutes.
# Append them to gitlab-ci.yml, and copy ../monorepo/promote.sh to the root of the repository.
#
# For each CLUSTER, protect the environment of that name, and give it these variables:
#   STAGING_KUBECONFIG, PRODUCTION_KUBECONFIG   of type File: kubeconfigs that may read Nodes and Leases, in staging and in that cluster
#   PROMOTION_TOKEN                             a project access token, whose user alone may push to the cluster's branch
#   STAGING_SKIP, PRODUCTION_SKIP               optional: the hosts without a Node in staging and in that cluster, as in: etcd-1,etcd-2
promote:
  image: !reference [fleet, image]
  parallel:
    matrix:
    - CLUSTER: [production] # List all clusters, as in: [production-eu, production-us]
  rules:
  - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
    when: manual
    allow_failure: true # No pipeline waits for this job, so the commits of other teams need no approval.
  environment: $CLUSTER
  resource_group: $CLUSTER
  timeout: 5h # promote.sh waits up to two hours for each cluster, and GitLab's default is one hour.
  variables:
    GIT_DEPTH: "0" # perch searches the history for the last change to each cluster.
  before_script: !reference [fleet, before_script]
  script:
  - git remote set-url --push origin "https://promotion:$PROMOTION_TOKEN@$CI_SERVER_FQDN/$CI_PROJECT_PATH.git"
  - ./promote.sh "$CI_COMMIT_SHA" "$CLUSTER"
