# This component turns the static Pods into stand-ins, which run only while the Pods in daemonsets.yaml cannot. It
# requires ../ports.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- patch: |-
    apiVersion: v1
    kind: Pod
    metadata:
      name: kube-apiserver
      namespace: kube-system
      annotations: {perch/stands-in-for: k8s-app=kube-apiserver, perch/stands-in-until: ready}
- patch: |-
    apiVersion: v1
    kind: Pod
    metadata:
      name: kube-controller-manager
      namespace: kube-system
      annotations: {perch/stands-in-for: k8s-app=kube-controller-manager, perch/stands-in-until: ready}
- patch: |-
    apiVersion: v1
    kind: Pod
    metadata:
      name: kube-scheduler
      namespace: kube-system
      annotations: {perch/stands-in-for: k8s-app=kube-scheduler, perch/stands-in-until: ready}
