apiVersion: v1
kind: Secret
metadata:
    name: s
type: Opaque
immutable: true
stringData:
    token: hunter2
