# Alert rules for Prometheus. Check them with `promtool check rules perch-alerts.yaml`, and after a change of yours with
# `promtool test rules perch-alerts_test.yaml`. They take the agents to be scraped by a job named perch; where node_exporter carries
# the metrics out (metrics.textfile), PerchTextfileOld takes the place of PerchAgentDown.
groups:
- name: perch-node
  rules:
  - alert: PerchDegraded
    expr: perch_node_state{state="Degraded"} == 1
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: The node of {{ $labels.instance }} is unhealthy, also with its last good revision
      description: >-
        perch has put the last good revision back, or has none, and the node is still unhealthy: the revision is not the only cause. On the node, `perch
        status` says which Pod and why. Then look at it with `crictl ps -a` and `crictl logs`, and at the kubelet with `journalctl -u kubelet`. perch
        keeps checking and says when the node is healthy. A fix that is pushed is tried at once.
  - alert: PerchRolledBack
    expr: increase(perch_syncs_total{outcome="RolledBack"}[1h]) > 0
    for: 0m
    labels: {severity: warning}
    annotations:
      summary: A revision was rolled back on {{ $labels.instance }}
      description: >-
        The node runs its last good revision again: it did not become healthy with the new one, or somebody gave `perch rollback`. `perch status` and `perch history` on
        the node say which, and what was wrong. Push a fix, or revert the commit: what is blocked is not tried again there, nor by other
        nodes that use rollout slots. After `perch rollback`, or where nodes use none, the others still go on to it: `perch fleet pause`, or `perch hold` on each.
  - alert: PerchChangeTakesTooLong
    expr: time() - (perch_flight_started_timestamp_seconds > 0) > 1800 unless ignoring(state) perch_node_state{state="Degraded"} == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: A change of {{ $labels.instance }} has been under way for {{ $value | humanizeDuration }}
      description: >-
        `perch status` on the node says what it waits for, `journalctl -u perch` how it came there. A Pod that does not end, a kubelet or a container
        runtime that does not answer, and an agent that starts again and again take that long.
  - alert: PerchDrift
    expr: perch_drifted_manifests > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: Somebody has changed manifests on {{ $labels.instance }} by hand
      description: >-
        {{ $value }} of them differ from what the confirmed revision says, and are left so: `drift: report` is set, or something changes them again
        and again. `perch status` on the node names them, `perch plan` shows the difference. Push the change, or have perch put it right.
  - alert: PerchWarning
    expr: perch_warnings > 0
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: perch on {{ $labels.instance }} has a warning of kind {{ $labels.kind }}
      description: >-
        The node still follows Git. `perch status` on the node describes the problem and what to do about it.
  - alert: PerchHeld
    expr: perch_held == 1 or perch_held_pods > 0
    for: 24h
    labels: {severity: warning}
    annotations:
      summary: Somebody has held {{ $labels.instance }} for more than a day
      description: >-
        Nothing that is pushed reaches what is held. `perch status` on the node says what, and the reason that was given; `perch release` ends it.
  - alert: PerchWindowWaiting
    expr: perch_waiting{for="window"} == 1
    for: 8d
    labels: {severity: warning}
    annotations:
      summary: A revision has waited on {{ $labels.instance }} for its maintenance window for more than a week
      description: >-
        Either no window has come, or none was long enough, or the agent did not run in it. `perch status` on the node says when the next one opens.
  - alert: PerchTurnWaiting
    expr: sum without (for) (perch_waiting{for=~"turn|etcd"}) == 1
    for: 24h
    labels: {severity: warning}
    annotations:
      summary: A revision has waited on {{ $labels.instance }} for a rollout slot, or for etcd, for more than a day
      description: >-
        `perch status` on the node says for what; `perch fleet status` shows who holds a rollout slot, what is paused, and which node is unhealthy and so keeps
        the rollout where it is. A long soak in the fleet file may be the reason, too.
  - alert: PerchCertificateEnds
    expr: perch_certificate_expiry_timestamp_seconds - time() > 0 and perch_certificate_renew_by_timestamp_seconds < time()
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: A certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}
      description: >-
        {{ $labels.used_by }} needs {{ $labels.file }}. `perch status` on the node says how it is renewed, and whether others are due: kubeadm's with
        `kubeadm certs renew all`. Then restart the Pods, which read most of them only when they start: change an annotation of theirs in the repository.
  - alert: PerchCertificateEnded
    expr: time() - (perch_certificate_expiry_timestamp_seconds > 0) > 0
    for: 0m
    labels: {severity: critical}
    annotations:
      summary: A certificate of {{ $labels.instance }} ended {{ $value | humanizeDuration }} ago
      description: >-
        {{ $labels.used_by }} needs {{ $labels.file }}, and others refuse it now. `perch status` on the node says how it is renewed: kubeadm's with `kubeadm
        certs renew all`. If the API server is down, restart the Pods by hand: `perch hold`, move the manifests out of staticPodPath for 20 seconds, `perch release`.
- name: perch-source
  rules:
  - alert: PerchRefusedBySignature
    expr: sum without (reason) (increase(perch_refusals_total{reason=~"unsigned|unknown-key|expired|revoked|not-yet-valid|broken|not-allowed|unsupported|keys"}[1h])) > 0
    for: 0m
    labels: {severity: critical}
    annotations:
      summary: "{{ $labels.instance }} has refused a commit or tag: nobody whom this node trusts has signed it"
      description: >-
        The node stays at its last good revision. `perch status` on the node names the commit and the key. If it was pushed by one of yours, sign it anew or
        add the key to source.verify; if not, somebody has got at the repository: close it first.
  - alert: PerchRefusedByHistory
    expr: sum without (reason) (increase(perch_refusals_total{reason=~"rewind|diverged|tag-moved|tag-name|below-minimum|not-a-commit"}[1h])) > 0
    for: 0m
    labels: {severity: critical}
    annotations:
      summary: "{{ $labels.instance }} has refused a commit: it does not follow from the one accepted before"
      description: >-
        A branch or a tag was moved back or aside, and the node stays where it is. `perch status` on the node names both commits. If it is meant, push
        a merge that has the accepted commit as a parent; if not, somebody has got at the repository or stands before it.
  - alert: PerchSourceStale
    expr: perch_source_stale == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.instance }} has seen no commit that it accepts for too long"
      description: >-
        It may miss fixes, and somebody may be holding commits back. The alarm and the last error in `perch status` on the node say more; source.alarms
        says what is too long.
  - alert: PerchMirrorFollowed
    expr: perch_source_fallback{why="failed"} == 1
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.instance }} follows a mirror, since its Git server fails"
      description: >-
        What is pushed reaches the node when the mirror has copied it, which nobody can prove from there. `perch status` on the node says what the server
        answers: a token that has expired and a server that is down are the usual reasons.
  - alert: PerchSyncFails
    expr: perch_last_sync_outcome{outcome="Failed"} == 1
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: The syncs of {{ $labels.instance }} fail
      description: >-
        The node is as it was, but follows Git no longer: the server does not answer, the commit cannot be rendered, or a disk is full. The last error in
        `perch status` on the node says which; `perch sync --wait` tries at once.
  - alert: PerchRefused
    expr: perch_last_sync_outcome{outcome="Refused"} == 1
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.instance }} does not run what Git names"
      description: >-
        A guard speaks against it, it was rolled back before, an image cannot be had, or it is not to be trusted. The last error in `perch status` on the
        node says which, and what allows it. Push a fix.
- name: perch-agent
  rules:
  - alert: PerchAgentDown
    expr: up{job="perch"} == 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: The agent of {{ $labels.instance }} does not answer
      description: >-
        The Pods of the node run on, but nothing that is pushed reaches it, and nothing is rolled back or put right. On the node: `systemctl status perch`,
        `journalctl -u perch`; a machine that is down shows the same.
  - alert: PerchAgentAbsent
    expr: absent(perch_build_info)
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: No agent is seen at all
      description: >-
        Prometheus has no metrics of any perch. Look at its targets, and at metrics.listen or metrics.textfile of the agents' configuration.
  - alert: PerchTextfileOld
    expr: time() - node_textfile_mtime_seconds{file=~"(.*/)?perch[.]prom"} > 300
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: The agent of {{ $labels.instance }} has not written its metrics for {{ $value | humanizeDuration }}
      description: >-
        It writes them every 15 seconds, so it does not run, or cannot write. What the other metrics of that node say is old. On the node: `systemctl
        status perch`, `journalctl -u perch`.
  - alert: PerchAgentHangs
    expr: time() - (perch_loop_seen_timestamp_seconds > 0) > 1200
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: The agent of {{ $labels.instance }} answers, but does nothing any more
      description: >-
        Its loop has not been seen for {{ $value | humanizeDuration }}. `systemctl restart perch` on the node; what was under way is finished by the new
        one. Report it with the log.
