apiVersion: v1
kind: Secret
metadata:
    name: s
stringData:
    pin: 1234
