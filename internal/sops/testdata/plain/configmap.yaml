apiVersion: v1
kind: ConfigMap
metadata:
    name: c
data:
    token: hunter2
