# Generated from perch-alerts.yaml with: go test ./examples -run TestPrometheusRule -update-rule
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: perch
  labels:
    release: kube-prometheus-stack # By default, the chart's Prometheus loads only rules with the name of its Helm release.
spec:
  groups:
  - name: perch-node
    rules:
    - alert: PerchDegraded
      expr: perch_node_state{state="Degraded"} == 1
      for: 2m
      labels: {severity: critical}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#a-node-is-degraded
        summary: Node {{ $labels.instance }} has not recovered from a failed change
        description: >-
          perch rolled back to the last good revision, or has none, and the node is still unhealthy, so the revision is
          not the only cause. Run `perch status` on the node to find the failing Pod and the reason. Inspect the Pod with
          `crictl ps -a` and `crictl logs`, and the kubelet with `journalctl -u kubelet`. perch keeps checking the node
          and reports when it recovers. A pushed fix is applied immediately.
    - alert: PerchPodFailing
      expr: perch_failing_pods > 0
      for: 0m
      labels: {severity: critical}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#a-pod-is-failing
        summary: A static Pod on {{ $labels.instance }} is failing
        description: >-
          The Pod has not been ready for two minutes, or keeps crashing. Run `perch status NODE` for the Pod and the
          reason. If it began to fail after a commit, perch holds that commit back, and you should revert it.
    - alert: PerchRolledBack
      expr: increase(perch_syncs_total{outcome="RolledBack"}[1h]) > 0
      for: 0m
      labels: {severity: warning}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#a-commit-was-rolled-back-or-refused
        summary: A revision was rolled back on {{ $labels.instance }}
        description: >-
          The node is back on its last good revision because the new one failed its health checks or an operator ran
          `perch rollback`. Run `perch status NODE` and `perch history NODE` for details. Push a fix or revert the
          commit; a blocked revision is not retried on this node or on other nodes that use rollout slots. After `perch
          rollback`, or without rollout slots, other nodes still apply the revision. To stop them, run `perch fleet
          pause`, or `perch hold` on each node.
    - alert: PerchChangeTakesTooLong
      expr: time() - (perch_flight_started_timestamp_seconds > 0) > 1800 unless ignoring(state) perch_node_state{state="Degraded"} == 1
      for: 5m
      labels: {severity: warning}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#a-change-takes-too-long
        summary: A change on {{ $labels.instance }} has been in progress for {{ $value | humanizeDuration }}
        description: >-
          Run `perch status NODE` to see what the change is waiting for, and `journalctl -u perch` there for its history.
          Common causes are a Pod that does not terminate, an unresponsive kubelet or container runtime, and a
          crash-looping agent.
    - alert: PerchDrift
      expr: perch_drifted_manifests > 0
      for: 15m
      labels: {severity: warning}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#manifests-have-drifted
        summary: Manifests on {{ $labels.instance }} have drifted
        description: >-
          {{ $value }} manifests differ from the confirmed revision and have not been repaired. Either `drift: report` is
          set or something keeps modifying them. Run `perch status NODE` to list them and `perch plan` there to see the
          diff. Commit the edits or let perch repair the drift.
    - alert: PerchWarning
      expr: perch_warnings{kind!~"pod|source"} > 0
      for: 1h
      labels: {severity: warning}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#perch-has-a-warning
        summary: perch on {{ $labels.instance }} has a warning of kind {{ $labels.kind }}
        description: >-
          The node is still syncing from Git. Run `perch status NODE` for a description of the problem and how to
          fix it.
    - alert: PerchHeld
      expr: perch_held == 1 or perch_held_pods > 0
      for: 24h
      labels: {severity: warning}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#a-node-is-held
        summary: A hold on {{ $labels.instance }} has been active for more than a day
        description: >-
          New commits are not applied to a held node or Pod. Run `perch status NODE` to see the hold and its
          reason, and the command that removes it.
    - alert: PerchWindowWaiting
      expr: perch_waiting{for="window"} == 1
      for: 8d
      labels: {severity: warning}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#a-maintenance-window-does-not-open
        summary: A revision on {{ $labels.instance }} has been waiting for a maintenance window for more than a week
        description: >-
          No window has opened, no window was long enough, or the agent was not running during the window. Run `perch
          status` on the node to see when the next window opens.
    - alert: PerchTurnWaiting
      expr: sum without (for) (perch_waiting{for=~"turn|etcd"}) == 1
      for: 24h
      labels: {severity: warning}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#a-rollout-is-stuck
        summary: A revision on {{ $labels.instance }} has been waiting for a rollout slot or etcd for more than a day
        description: >-
          Run `perch fleet status` to see what each node is waiting for, and the slot holders, pauses and unhealthy nodes
          that block the rollout. A long soak in the fleet file can also cause this alert.
    - alert: PerchCertificateEnds
      expr: perch_certificate_expiry_timestamp_seconds - time() > 0 and perch_certificate_renew_by_timestamp_seconds < time()
      for: 15m
      labels: {severity: warning}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#a-certificate-expires
        summary: A certificate on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
        description: >-
          {{ $labels.used_by }} uses {{ $labels.file }}. Run `perch status NODE` for renewal instructions and other
          certificates that are due. Renew kubeadm certificates with `perch renew-certificates --force`. Pods read
          most certificates only at startup, so this alert continues until you have run `perch restart`.
    - alert: PerchCertificateEnded
      expr: time() - (perch_certificate_expiry_timestamp_seconds > 0) > 0
      for: 0m
      labels: {severity: critical}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#a-certificate-expires
        summary: A certificate on {{ $labels.instance }} expired {{ $value | humanizeDuration }} ago
        description: >-
          {{ $labels.used_by }} uses {{ $labels.file }}, which peers now reject. Run `perch status` on the node for
          renewal instructions. Renew kubeadm certificates with `kubeadm certs renew all`. Then run `perch restart`, with
          `--alone` if the API server is down.
  - name: perch-etcd
    rules:
    - alert: PerchBackupOld
      expr: time() - (perch_backup_timestamp_seconds > 0) > 26 * 3600 and perch_etcd_size_bytes > 0
      for: 10m
      labels: {severity: warning}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#backups-are-old
        summary: The newest backup on {{ $labels.instance }} is {{ $value | humanizeDuration }} old
        description: >-
          Run `perch status NODE` for the cause, and check backup.schedule in the agent configuration. Then run
          `perch etcd backup` there.
    - alert: PerchBackupCopyOld
      expr: time() - (perch_backup_copy_timestamp_seconds > 0) > 26 * 3600 and perch_etcd_size_bytes > 0
      for: 10m
      labels: {severity: warning}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#backups-are-old
        summary: The newest off-node backup of {{ $labels.instance }} is {{ $value | humanizeDuration }} old
        description: >-
          Newer backups would be lost with the node's disk. Run `perch status NODE` for the cause, and then
          `perch etcd backup` there.
    - alert: PerchBackupUnproven
      expr: time() - perch_backup_drill_timestamp_seconds > 72 * 3600 and perch_backup_timestamp_seconds > 0 and perch_etcd_size_bytes > 0
      for: 2h
      labels: {severity: warning}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#backups-are-not-proven
        summary: No restore drill has passed on {{ $labels.instance }} for three days
        description: >-
          The node's backups may not restore. Run `perch etcd verify` on the node for the cause.
    - alert: PerchEtcdNearQuota
      expr: perch_etcd_size_bytes / (perch_etcd_quota_bytes > 0) >= 0.8
      for: 5m
      labels: {severity: warning}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#etcd-is-full-or-has-an-alarm
        summary: etcd on {{ $labels.instance }} has reached {{ $value | humanizePercentage }} of its quota
        description: >-
          At the quota, the cluster rejects all writes. Run `perch etcd status` on the node to see how much is in use, and
          how to make room.
    - alert: PerchEtcdAlarm
      expr: perch_etcd_alarms > 0
      for: 0m
      labels: {severity: critical}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#etcd-is-full-or-has-an-alarm
        summary: etcd on {{ $labels.instance }} has an alarm
        description: >-
          The cluster rejects writes, although its probes succeed. Run `perch etcd status` on the node for the alarm and
          its remedy.
    - alert: PerchEtcdSplit
      expr: perch_etcd_foreign_members > 0
      for: 2m
      labels: {severity: critical}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#etcd-has-split
        summary: The etcd members that {{ $labels.instance }} knows belong to two clusters
        description: >-
          API servers may serve different data. This is expected only while a restore is under way. Run `perch status` on
          the node to see which control plane to stop.
  - name: perch-source
    rules:
    - alert: PerchRefusedBySignature
      expr: sum without (reason) (increase(perch_refusals_total{reason=~"unsigned|unknown-key|expired|revoked|not-yet-valid|broken|not-allowed|unsupported|keys"}[1h])) > 0
      for: 0m
      labels: {severity: critical}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#a-commit-is-not-trusted
        summary: "{{ $labels.instance }} refused a commit or tag without a trusted signature"
        description: >-
          The node stays on its last good revision. Run `perch status NODE` to see the commit and the key. If the
          push was legitimate, re-sign it or add the key to source.verify. Otherwise, the repository may be compromised;
          secure it first.
    - alert: PerchRefusedByHistory
      expr: sum without (reason) (increase(perch_refusals_total{reason=~"rewind|diverged|tag-moved|tag-name|below-minimum|not-a-commit"}[1h])) > 0
      for: 0m
      labels: {severity: critical}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#a-commit-is-not-trusted
        summary: "{{ $labels.instance }} refused a commit that does not descend from the last accepted commit"
        description: >-
          A branch or tag was rewound or rewritten, and the node stays on its current revision. Run `perch status NODE`
          to see both commits. If this was intentional, push a merge commit that has the accepted commit as a parent.
          Otherwise, the repository or the connection to it may be compromised.
    - alert: PerchSourceStale
      expr: perch_source_stale == 1
      for: 5m
      labels: {severity: warning}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#git-is-down
        summary: "{{ $labels.instance }} has not fetched an acceptable commit recently"
        description: >-
          The node may be missing fixes, and an attacker may be withholding commits. Check the alarm and the last error in
          `perch status NODE`. The thresholds are set in source.alarms.
    - alert: PerchMirrorFollowed
      expr: perch_source_fallback{why="failed"} == 1
      for: 30m
      labels: {severity: warning}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#git-is-down
        summary: "{{ $labels.instance }} is using a mirror because its primary Git server is failing"
        description: >-
          New commits reach the node only after the mirror replicates them, and the node cannot verify that the mirror is
          current. Run `perch status NODE` to see the server's error. Common causes are an expired token and a
          server outage.
    - alert: PerchSyncFails
      expr: perch_last_sync_outcome{outcome="Failed"} == 1
      for: 30m
      labels: {severity: warning}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#git-is-down
        summary: Syncs on {{ $labels.instance }} are failing
        description: >-
          The node is unchanged but no longer receives updates from Git. The server may be unreachable, the commit may
          fail to render, or a disk may be full. Check the last error in `perch status NODE`, and run `perch sync
          --wait` there to retry immediately.
    - alert: PerchRefused
      expr: perch_last_sync_outcome{outcome="Refused"} == 1
      for: 30m
      labels: {severity: warning}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#a-commit-was-rolled-back-or-refused
        summary: "{{ $labels.instance }} refused the desired revision"
        description: >-
          The revision is blocked by a guard, was rolled back earlier, uses an image that cannot be pulled, or is not
          trusted. The last error in `perch status NODE` gives the cause and how to allow the revision. Push a fix.
  - name: perch-agent
    rules:
    - alert: PerchAgentDown
      expr: up{job="perch"} == 0
      for: 5m
      labels: {severity: critical}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#the-agent-is-down
        summary: The perch agent on {{ $labels.instance }} is down
        description: >-
          The node's Pods keep running, but new commits, rollbacks and drift repairs are not applied. Run `systemctl
          status perch` and `journalctl -u perch` on the node. This alert also fires if the machine is down.
    - alert: PerchAgentAbsent
      expr: absent(perch_build_info)
      for: 10m
      labels: {severity: critical}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#the-agent-is-down
        summary: No perch agent is reporting metrics
        description: >-
          Prometheus has no metrics from any perch agent. Check its targets, and metrics.listen or metrics.textfile in the
          agent configuration.
    - alert: PerchTextfileOld
      expr: time() - node_textfile_mtime_seconds{file=~"(.*/)?perch[.]prom"} > 300
      for: 5m
      labels: {severity: critical}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#the-agent-is-down
        summary: The perch agent on {{ $labels.instance }} has not written its metrics for {{ $value | humanizeDuration }}
        description: >-
          The agent writes the file every 15 seconds, so it is either not running or unable to write. The node's other
          perch metrics are stale. Run `systemctl status perch` and `journalctl -u perch` on the node.
    - alert: PerchAgentHangs
      expr: time() - (perch_loop_seen_timestamp_seconds > 0) > 1200
      for: 1m
      labels: {severity: critical}
      annotations:
        runbook_url: https://github.com/perch-gitops/perch/blob/main/docs/runbook.md#the-agent-hangs
        summary: The perch agent on {{ $labels.instance }} is running but stalled
        description: >-
          The reconcile loop has not sent a heartbeat for {{ $value | humanizeDuration }}. Run `systemctl restart perch`
          on the node; the agent resumes any interrupted change. File a bug report with the agent's log.
