apiVersion: v1
kind: Secret
metadata:
    name: s
type: kubernetes.io/dockerconfigjson
stringData:
    .dockerconfigjson: '{"auths": {}}'
