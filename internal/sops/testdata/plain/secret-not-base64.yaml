apiVersion: v1
kind: Secret
metadata:
    name: s
data:
    token: hunter2!
