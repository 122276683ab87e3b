# Which overlays are for which nodes.
apiVersion: perch/v1alpha1
kind: Fleet
overlays:
- path: overlays/cp-1
  nodeNames: [cp-1]
- path: overlays/cp-2
  nodeNames: [cp-2]
- path: overlays/cp-3
  nodeNames: [cp-3]
