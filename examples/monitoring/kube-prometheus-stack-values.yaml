# These Helm values let the node-exporter of kube-prometheus-stack read perch's metrics.textfile.
prometheus-node-exporter:
  # Helm replaces a list as a whole, which drops the chart's filters for file systems. The second argument still keeps the
  # volumes of Pods out of the metrics. If you already set extraArgs, add only the first one.
  extraArgs:
  - --collector.textfile.directory=/host/textfile
  - --collector.filesystem.mount-points-exclude=^/(dev|proc|sys|run/.+|var/lib/kubelet/.+)($|/)
  extraHostVolumeMounts:
  - name: textfile
    hostPath: /var/lib/node_exporter/textfile_collector
    type: DirectoryOrCreate
    mountPath: /host/textfile
    readOnly: true
