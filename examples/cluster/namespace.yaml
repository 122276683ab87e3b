# This namespace holds the fleet's rollout slots. It never runs Pods.
apiVersion: v1
kind: Namespace
metadata:
  name: perch-system
  labels:
    pod-security.kubernetes.io/enforce: restricted
