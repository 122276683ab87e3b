version: 2
updates:
# The test modules import the main module, so all three have to change in one pull request. The modules under
# test/framework/components pin the software that perch is tested against, and are updated by hand.
- package-ecosystem: gomod
  directories: [/, /test, /test/conformance/parity]
  schedule: {interval: weekly}
  groups:
    kubernetes:
      patterns: [k8s.io/*]
    # These libraries determine the rendered manifests. An update must not change a digest, which would restart Pods.
    rendering:
      patterns: [sigs.k8s.io/*, go.yaml.in/*, gopkg.in/ini.v1]
    other:
      patterns: ["*"]
      exclude-patterns: [k8s.io/*, sigs.k8s.io/*, go.yaml.in/*, gopkg.in/ini.v1]
  ignore:
  # A new Kubernetes minor version changes the kubelet's validation rules, and needs a change to render/podcheck.
  - dependency-name: k8s.io/*
    update-types: [version-update:semver-minor]
- package-ecosystem: gomod
  directories: [/packaging/tools, /test/framework/lint]
  schedule: {interval: monthly}
  groups:
    tools:
      patterns: ["*"]
- package-ecosystem: github-actions
  directories: [/, /.github/actions/setup]
  schedule: {interval: monthly}
  groups:
    actions:
      patterns: ["*"]
