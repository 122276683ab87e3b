apiVersion: v1
kind: Secret
metadata:
    name: first
stringData:
    token: first
---
{}
---
apiVersion: v1
kind: Pod
metadata:
    name: p
spec:
    containers:
        - name: p
          image: i
          args:
            - "yes"
            - "2026-12-23"
            - |
              a
               b
          volumeMounts:
            - name: s
              mountPath: /s
    volumes:
        - name: s
          secret:
            secretName: s
---
apiVersion: v1
kind: Secret
metadata:
    name: s
stringData:
    token: hunter2
