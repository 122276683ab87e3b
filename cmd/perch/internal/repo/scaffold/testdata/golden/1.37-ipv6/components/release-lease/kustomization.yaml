# Makes the controller manager release its Lease when it terminates, so that another node takes over at once. The feature
# gate is alpha. It requires Kubernetes 1.36 or later, and is unsupported with --emulated-version.
#
# This component takes effect once ../../base/kustomization.yaml lists it, which restarts each controller manager:
#   components: [../components/release-lease]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: Pod, namespace: kube-system, name: kube-controller-manager}
  patch: |
    - {op: test, path: /spec/containers/0/name, value: "kube-controller-manager"}
    # A repeated --feature-gates flag adds to the earlier ones.
    - {op: add, path: /spec/containers/0/command/-, value: "--feature-gates=ControllerManagerReleaseLeaderElectionLockOnExit=true"}
