apiVersion: v1
kind: Secret
metadata:
    name: s
    namespace: default
data:
    # a comment
    blob: |
        AAH/
        AA==
    token: b3ZlcnJpZGRlbg==
stringData:
    token: hunter2
    tls.key: |
        one
        two
    empty: ""
