# This stands for the files of other teams. No overlay reads it, so the nodes ignore its commits.
apiVersion: v1
kind: Namespace
metadata:
  name: web
