# Each rule has a firing and a non-firing case. Rules that take days are in perch-alerts-slow_test.yaml.
# promtool test rules perch-alerts_test.yaml perch-alerts-slow_test.yaml
rule_files: [perch-alerts.yaml]
evaluation_interval: 1m
tests:
- name: "PerchDegraded: a degraded node"
  interval: 1m
  input_series:
  - {series: 'perch_node_state{instance="cp-1", job="perch", state="Degraded"}', values: '0x5 1x10'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchDegraded", alertstate="firing"}', eval_time: 7m, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchDegraded", alertstate="firing"}
    eval_time: 8m
    exp_samples: [{labels: 'ALERTS{alertname="PerchDegraded", alertstate="firing", state="Degraded", instance="cp-1", job="perch", severity="critical"}', value: 1}]
- name: "PerchDegraded: a node that is degraded for a moment, and one that is changing"
  interval: 1m
  input_series:
  - {series: 'perch_node_state{instance="cp-1", job="perch", state="Degraded"}', values: '0x5 1 0x10'}
  - {series: 'perch_node_state{instance="cp-1", job="perch", state="Changing"}', values: '1x20'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchDegraded", alertstate="firing"}
    eval_time: 8m
    exp_samples: []
- name: "PerchPodFailing: a Pod that begins to fail"
  interval: 1m
  input_series:
  - {series: 'perch_failing_pods{instance="cp-1", job="perch"}', values: '0x5 1x10'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchPodFailing", alertstate="firing"}
    eval_time: 6m
    exp_samples: [{labels: 'ALERTS{alertname="PerchPodFailing", alertstate="firing", instance="cp-1", job="perch", severity="critical"}', value: 1}]
- name: "PerchPodFailing: a Pod that has recovered"
  interval: 1m
  input_series:
  - {series: 'perch_failing_pods{instance="cp-1", job="perch"}', values: '1x5 0x10'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchPodFailing", alertstate="firing"}
    eval_time: 6m
    exp_samples: []
- name: "PerchRolledBack: a revision that was rolled back"
  interval: 1m
  input_series:
  - {series: 'perch_syncs_total{instance="cp-1", job="perch", outcome="RolledBack"}', values: '0x10 1x60'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchRolledBack", alertstate="firing"}
    eval_time: 30m
    exp_samples: [{labels: 'ALERTS{alertname="PerchRolledBack", alertstate="firing", outcome="RolledBack", instance="cp-1", job="perch", severity="warning"}', value: 1}]
- name: "PerchRolledBack: one that was rolled back long ago, and changes that went well"
  interval: 1m
  input_series:
  - {series: 'perch_syncs_total{instance="cp-1", job="perch", outcome="RolledBack"}', values: '0x10 1x200'}
  - {series: 'perch_syncs_total{instance="cp-1", job="perch", outcome="Confirmed"}', values: '0+1x210'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchRolledBack", alertstate="firing"}
    eval_time: 2h
    exp_samples: []
- name: "PerchChangeTakesTooLong: a change that began at 600 s and does not end"
  interval: 1m
  input_series:
  - {series: 'perch_flight_started_timestamp_seconds{instance="cp-1", job="perch"}', values: '0x9 600x100'}
  - {series: 'perch_node_state{instance="cp-1", job="perch", state="Degraded"}', values: '0x110'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchChangeTakesTooLong", alertstate="firing"}', eval_time: 45m, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchChangeTakesTooLong", alertstate="firing"}
    eval_time: 50m
    exp_samples: [{labels: 'ALERTS{alertname="PerchChangeTakesTooLong", alertstate="firing", instance="cp-1", job="perch", severity="warning"}', value: 1}]
- name: "PerchChangeTakesTooLong: no change, for a long time"
  interval: 1m
  input_series:
  - {series: 'perch_flight_started_timestamp_seconds{instance="cp-1", job="perch"}', values: '0x200'}
  - {series: 'perch_node_state{instance="cp-1", job="perch", state="Degraded"}', values: '0x200'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchChangeTakesTooLong", alertstate="firing"}
    eval_time: 2h
    exp_samples: []
- name: "PerchChangeTakesTooLong: a change that is done within the time"
  interval: 1m
  input_series:
  - {series: 'perch_flight_started_timestamp_seconds{instance="cp-1", job="perch"}', values: '0x9 600x29 0x100'}
  - {series: 'perch_node_state{instance="cp-1", job="perch", state="Degraded"}', values: '0x140'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchChangeTakesTooLong", alertstate="firing"}
    eval_time: 50m
    exp_samples: []
- name: "PerchChangeTakesTooLong: a degraded node, which has an alert of its own"
  interval: 1m
  input_series:
  - {series: 'perch_flight_started_timestamp_seconds{instance="cp-1", job="perch"}', values: '0x9 600x200'}
  - {series: 'perch_node_state{instance="cp-1", job="perch", state="Degraded"}', values: '0x9 1x200'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchChangeTakesTooLong", alertstate="firing"}
    eval_time: 2h
    exp_samples: []
- name: "PerchWarning: a warning that lasts"
  interval: 1m
  input_series:
  - {series: 'perch_warnings{instance="cp-1", job="perch", kind="secrets"}', values: '0x5 1x90'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchWarning", alertstate="firing"}', eval_time: 60m, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchWarning", alertstate="firing"}
    eval_time: 70m
    exp_samples: [{labels: 'ALERTS{alertname="PerchWarning", alertstate="firing", instance="cp-1", job="perch", kind="secrets", severity="warning"}', value: 1}]
- name: "PerchWarning: a warning that clears"
  interval: 1m
  input_series:
  - {series: 'perch_warnings{instance="cp-1", job="perch", kind="peers"}', values: '0x5 1x30 0x60'}
  - {series: 'perch_warnings{instance="cp-1", job="perch", kind="source"}', values: '1x95'} # PerchSyncFails covers this kind.
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchWarning", alertstate="firing"}', eval_time: 70m, exp_samples: []}
- name: "PerchDrift: drift that stays"
  interval: 1m
  input_series:
  - {series: 'perch_drifted_manifests{instance="cp-1", job="perch"}', values: '0x5 2x60'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchDrift", alertstate="firing"}', eval_time: 20m, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchDrift", alertstate="firing"}
    eval_time: 30m
    exp_samples: [{labels: 'ALERTS{alertname="PerchDrift", alertstate="firing", instance="cp-1", job="perch", severity="warning"}', value: 1}]
- name: "PerchDrift: drift that is put right"
  interval: 1m
  input_series:
  - {series: 'perch_drifted_manifests{instance="cp-1", job="perch"}', values: '0x5 2x5 0x60'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchDrift", alertstate="firing"}
    eval_time: 30m
    exp_samples: []
- name: "PerchRefusedBySignature: a commit that nobody has signed, and other refusals"
  interval: 1m
  input_series:
  - {series: 'perch_refusals_total{instance="cp-1", job="perch", reason="unsigned"}', values: '0x10 1 2 3x60'}
  - {series: 'perch_refusals_total{instance="cp-1", job="perch", reason="rewind"}', values: '0x80'}
  - {series: 'perch_refusals_total{instance="cp-1", job="perch", reason="content"}', values: '0+1x80'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchRefusedBySignature", alertstate="firing"}
    eval_time: 20m
    exp_samples: [{labels: 'ALERTS{alertname="PerchRefusedBySignature", alertstate="firing", instance="cp-1", job="perch", severity="critical"}', value: 1}]
- name: "PerchRefusedBySignature: a commit that cannot be rendered, and one that does not follow"
  interval: 1m
  input_series:
  - {series: 'perch_refusals_total{instance="cp-1", job="perch", reason="unsigned"}', values: '0x80'}
  - {series: 'perch_refusals_total{instance="cp-1", job="perch", reason="rewind"}', values: '0+1x80'}
  - {series: 'perch_refusals_total{instance="cp-1", job="perch", reason="content"}', values: '0+1x80'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchRefusedBySignature", alertstate="firing"}
    eval_time: 20m
    exp_samples: []
- name: "PerchRefusedByHistory: a branch that was moved back"
  interval: 1m
  input_series:
  - {series: 'perch_refusals_total{instance="cp-1", job="perch", reason="rewind"}', values: '0x10 1+1x60'}
  - {series: 'perch_refusals_total{instance="cp-1", job="perch", reason="unsigned"}', values: '0x80'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchRefusedByHistory", alertstate="firing"}
    eval_time: 20m
    exp_samples: [{labels: 'ALERTS{alertname="PerchRefusedByHistory", alertstate="firing", instance="cp-1", job="perch", severity="critical"}', value: 1}]
- name: "PerchRefusedByHistory: a commit that nobody has signed"
  interval: 1m
  input_series:
  - {series: 'perch_refusals_total{instance="cp-1", job="perch", reason="rewind"}', values: '0x80'}
  - {series: 'perch_refusals_total{instance="cp-1", job="perch", reason="unsigned"}', values: '0+1x80'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchRefusedByHistory", alertstate="firing"}
    eval_time: 20m
    exp_samples: []
- name: "PerchSourceStale: silence"
  interval: 1m
  input_series:
  - {series: 'perch_source_stale{instance="cp-1", job="perch"}', values: '0x5 1x20'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchSourceStale", alertstate="firing"}', eval_time: 10m, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchSourceStale", alertstate="firing"}
    eval_time: 15m
    exp_samples: [{labels: 'ALERTS{alertname="PerchSourceStale", alertstate="firing", instance="cp-1", job="perch", severity="warning"}', value: 1}]
- name: "PerchSourceStale: commits come in"
  interval: 1m
  input_series:
  - {series: 'perch_source_stale{instance="cp-1", job="perch"}', values: '0x30'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchSourceStale", alertstate="firing"}
    eval_time: 15m
    exp_samples: []
- name: "PerchMirrorFollowed: a server that fails for long"
  interval: 1m
  input_series:
  - {series: 'perch_source_fallback{instance="cp-1", job="perch", why="failed"}', values: '0x5 1x60'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchMirrorFollowed", alertstate="firing"}', eval_time: 30m, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchMirrorFollowed", alertstate="firing"}
    eval_time: 40m
    exp_samples: [{labels: 'ALERTS{alertname="PerchMirrorFollowed", alertstate="firing", why="failed", instance="cp-1", job="perch", severity="warning"}', value: 1}]
- name: "PerchMirrorFollowed: a server that restarts, and one whose commit is refused, which has an alert of its own"
  interval: 1m
  input_series:
  - {series: 'perch_source_fallback{instance="cp-1", job="perch", why="failed"}', values: '0x5 1x10 0x60'}
  - {series: 'perch_source_fallback{instance="cp-1", job="perch", why="refused"}', values: '1x80'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchMirrorFollowed", alertstate="firing"}
    eval_time: 40m
    exp_samples: []
- name: "PerchSyncFails: a Git server that does not answer"
  interval: 1m
  input_series:
  - {series: 'perch_last_sync_outcome{instance="cp-1", job="perch", outcome="Failed"}', values: '0x5 1x60'}
  - {series: 'perch_last_sync_outcome{instance="cp-1", job="perch", outcome="Refused"}', values: '0x65'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchSyncFails", alertstate="firing"}', eval_time: 35m, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchSyncFails", alertstate="firing"}
    eval_time: 40m
    exp_samples: [{labels: 'ALERTS{alertname="PerchSyncFails", alertstate="firing", outcome="Failed", instance="cp-1", job="perch", severity="warning"}', value: 1}]
- name: "PerchSyncFails: one that does not answer for a while, and a node that refuses"
  interval: 1m
  input_series:
  - {series: 'perch_last_sync_outcome{instance="cp-1", job="perch", outcome="Failed"}', values: '0x5 1x20 0x60'}
  - {series: 'perch_last_sync_outcome{instance="cp-1", job="perch", outcome="Refused"}', values: '1x85'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchSyncFails", alertstate="firing"}
    eval_time: 40m
    exp_samples: []
- name: "PerchRefused: a commit that is not to be tried"
  interval: 1m
  input_series:
  - {series: 'perch_last_sync_outcome{instance="cp-1", job="perch", outcome="Refused"}', values: '0x5 1x60'}
  - {series: 'perch_last_sync_outcome{instance="cp-1", job="perch", outcome="Failed"}', values: '0x65'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchRefused", alertstate="firing"}', eval_time: 35m, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchRefused", alertstate="firing"}
    eval_time: 40m
    exp_samples: [{labels: 'ALERTS{alertname="PerchRefused", alertstate="firing", outcome="Refused", instance="cp-1", job="perch", severity="warning"}', value: 1}]
- name: "PerchRefused: one whose fix comes soon"
  interval: 1m
  input_series:
  - {series: 'perch_last_sync_outcome{instance="cp-1", job="perch", outcome="Refused"}', values: '0x5 1x20 0x60'}
  - {series: 'perch_last_sync_outcome{instance="cp-1", job="perch", outcome="Failed"}', values: '1x85'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchRefused", alertstate="firing"}
    eval_time: 40m
    exp_samples: []
- name: "PerchAgentDown: an agent that is gone"
  interval: 1m
  input_series:
  - {series: 'up{instance="cp-1", job="perch"}', values: '1x5 0x20'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchAgentDown", alertstate="firing"}', eval_time: 10m, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchAgentDown", alertstate="firing"}
    eval_time: 15m
    exp_samples: [{labels: 'ALERTS{alertname="PerchAgentDown", alertstate="firing", instance="cp-1", job="perch", severity="critical"}', value: 1}]
- name: "PerchAgentDown: an agent that starts again, and another job"
  interval: 1m
  input_series:
  - {series: 'up{instance="cp-1", job="perch"}', values: '1x5 0x2 1x20'}
  - {series: 'up{instance="cp-1", job="other"}', values: '0x40'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchAgentDown", alertstate="firing"}
    eval_time: 15m
    exp_samples: []
- name: "PerchAgentAbsent: nobody"
  interval: 1m
  input_series:
  - {series: 'up{instance="cp-1", job="perch"}', values: '0x40'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchAgentAbsent", alertstate="firing"}', eval_time: 9m, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchAgentAbsent", alertstate="firing"}
    eval_time: 20m
    exp_samples: [{labels: 'ALERTS{alertname="PerchAgentAbsent", alertstate="firing", severity="critical"}', value: 1}]
- name: "PerchAgentAbsent: one agent of two"
  interval: 1m
  input_series:
  - {series: 'perch_build_info{instance="cp-1", job="perch", version="v1"}', values: '1x40'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchAgentAbsent", alertstate="firing"}
    eval_time: 20m
    exp_samples: []
- name: "PerchTextfileOld: a file that nobody writes any more"
  interval: 1m
  input_series:
  - {series: 'node_textfile_mtime_seconds{instance="cp-1", job="node", file="/var/lib/node_exporter/textfile_collector/perch.prom"}', values: '0+60x5 300x40'}
  - {series: 'node_textfile_mtime_seconds{instance="cp-2", job="node", file="perch.prom"}', values: '0+60x5 300x40'} # an older node_exporter
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchTextfileOld", alertstate="firing"}', eval_time: 15m, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchTextfileOld", alertstate="firing"}
    eval_time: 20m
    exp_samples:
    - {labels: 'ALERTS{alertname="PerchTextfileOld", alertstate="firing", file="/var/lib/node_exporter/textfile_collector/perch.prom", instance="cp-1", job="node", severity="critical"}', value: 1}
    - {labels: 'ALERTS{alertname="PerchTextfileOld", alertstate="firing", file="perch.prom", instance="cp-2", job="node", severity="critical"}', value: 1}
- name: "PerchTextfileOld: a file that is written, and an old one of somebody else"
  interval: 1m
  input_series:
  - {series: 'node_textfile_mtime_seconds{instance="cp-1", job="node", file="/var/lib/node_exporter/textfile_collector/perch.prom"}', values: '0+60x40'}
  - {series: 'node_textfile_mtime_seconds{instance="cp-1", job="node", file="/var/lib/node_exporter/textfile_collector/other.prom"}', values: '0x40'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchTextfileOld", alertstate="firing"}
    eval_time: 20m
    exp_samples: []
- name: "PerchAgentHangs: a loop that hangs"
  interval: 1m
  input_series:
  - {series: 'perch_loop_seen_timestamp_seconds{instance="cp-1", job="perch"}', values: '0+60x5 300x40'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchAgentHangs", alertstate="firing"}', eval_time: 26m, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchAgentHangs", alertstate="firing"}
    eval_time: 30m
    exp_samples: [{labels: 'ALERTS{alertname="PerchAgentHangs", alertstate="firing", instance="cp-1", job="perch", severity="critical"}', value: 1}]
- name: "PerchAgentHangs: a loop that goes round"
  interval: 1m
  input_series:
  - {series: 'perch_loop_seen_timestamp_seconds{instance="cp-1", job="perch"}', values: '0+60x45'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchAgentHangs", alertstate="firing"}
    eval_time: 30m
    exp_samples: []
- name: "PerchAgentHangs: a loop that nobody watches"
  interval: 1m
  input_series:
  - {series: 'perch_loop_seen_timestamp_seconds{instance="cp-1", job="perch"}', values: '0x45'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchAgentHangs", alertstate="firing"}
    eval_time: 30m
    exp_samples: []
- name: "PerchCertificateEnds: one that ends at 6000 s, and is to be renewed by 600 s"
  interval: 1m
  input_series:
  - {series: 'perch_certificate_expiry_timestamp_seconds{instance="cp-1", job="perch", file="/a.crt", used_by="kube-system/etcd"}', values: '6000x60'}
  - {series: 'perch_certificate_renew_by_timestamp_seconds{instance="cp-1", job="perch", file="/a.crt", used_by="kube-system/etcd"}', values: '600x60'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchCertificateEnds", alertstate="firing"}', eval_time: 24m, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchCertificateEnds", alertstate="firing"}
    eval_time: 30m
    exp_samples: [{labels: 'ALERTS{alertname="PerchCertificateEnds", alertstate="firing", file="/a.crt", used_by="kube-system/etcd", instance="cp-1", job="perch", severity="warning"}', value: 1}]
- name: "PerchCertificateEnds: one that is good for long, and then none"
  interval: 1m
  input_series:
  - {series: 'perch_certificate_expiry_timestamp_seconds{instance="cp-1", job="perch", file="/a.crt", used_by="kube-system/etcd"}', values: '60000x30 0x30'}
  - {series: 'perch_certificate_renew_by_timestamp_seconds{instance="cp-1", job="perch", file="/a.crt", used_by="kube-system/etcd"}', values: '30000x30 0x30'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchCertificateEnds", alertstate="firing"}
    eval_time: 55m
    exp_samples: []
- name: "PerchCertificateEnded: one that ends at 1200 s"
  interval: 1m
  input_series:
  - {series: 'perch_certificate_expiry_timestamp_seconds{instance="cp-1", job="perch", file="/a.crt", used_by="kube-system/etcd"}', values: '1200x60'}
  - {series: 'perch_certificate_renew_by_timestamp_seconds{instance="cp-1", job="perch", file="/a.crt", used_by="kube-system/etcd"}', values: '600x60'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchCertificateEnded", alertstate="firing"}', eval_time: 20m, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchCertificateEnded", alertstate="firing"}
    eval_time: 21m
    exp_samples: [{labels: 'ALERTS{alertname="PerchCertificateEnded", alertstate="firing", file="/a.crt", used_by="kube-system/etcd", instance="cp-1", job="perch", severity="critical"}', value: 1}]
- name: "PerchCertificateEnded: one that is due, and then none"
  interval: 1m
  input_series:
  - {series: 'perch_certificate_expiry_timestamp_seconds{instance="cp-1", job="perch", file="/a.crt", used_by="kube-system/etcd"}', values: '6000x30 0x30'}
  - {series: 'perch_certificate_renew_by_timestamp_seconds{instance="cp-1", job="perch", file="/a.crt", used_by="kube-system/etcd"}', values: '600x30 0x30'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchCertificateEnded", alertstate="firing"}
    eval_time: 55m
    exp_samples: []
- name: "PerchEtcdNearQuota: the database grows"
  interval: 1m
  input_series:
  - {series: 'perch_etcd_size_bytes{instance="cp-1", job="perch"}', values: '79x20 80x20'}
  - {series: 'perch_etcd_quota_bytes{instance="cp-1", job="perch"}', values: '100x41'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchEtcdNearQuota", alertstate="firing"}
    eval_time: 20m
    exp_samples: []
  - expr: ALERTS{alertname="PerchEtcdNearQuota", alertstate="firing"}
    eval_time: 30m
    exp_samples: [{labels: 'ALERTS{alertname="PerchEtcdNearQuota", alertstate="firing", instance="cp-1", job="perch", severity="warning"}', value: 1}]
- name: "PerchEtcdNearQuota: there is no quota"
  interval: 1m
  input_series:
  - {series: 'perch_etcd_size_bytes{instance="cp-1", job="perch"}', values: '80x20'}
  - {series: 'perch_etcd_quota_bytes{instance="cp-1", job="perch"}', values: '0x20'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchEtcdNearQuota", alertstate="firing"}
    eval_time: 20m
    exp_samples: []
- name: "PerchEtcdAlarm: an alarm is raised"
  interval: 1m
  input_series:
  - {series: 'perch_etcd_alarms{instance="cp-1", job="perch"}', values: '0x10 1x10'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchEtcdAlarm", alertstate="firing"}
    eval_time: 12m
    exp_samples: [{labels: 'ALERTS{alertname="PerchEtcdAlarm", alertstate="firing", instance="cp-1", job="perch", severity="critical"}', value: 1}]
- name: "PerchEtcdAlarm: an alarm is disarmed"
  interval: 1m
  input_series:
  - {series: 'perch_etcd_alarms{instance="cp-1", job="perch"}', values: '1x10 0x10'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchEtcdAlarm", alertstate="firing"}
    eval_time: 12m
    exp_samples: []
- name: "PerchEtcdSplit: a member stays in another cluster"
  interval: 1m
  input_series:
  - {series: 'perch_etcd_foreign_members{instance="cp-1", job="perch"}', values: '0x10 1x10'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchEtcdSplit", alertstate="firing"}
    eval_time: 15m
    exp_samples: [{labels: 'ALERTS{alertname="PerchEtcdSplit", alertstate="firing", instance="cp-1", job="perch", severity="critical"}', value: 1}]
- name: "PerchEtcdSplit: a restore passes by"
  interval: 1m
  input_series:
  - {series: 'perch_etcd_foreign_members{instance="cp-1", job="perch"}', values: '0x10 1 0x10'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchEtcdSplit", alertstate="firing"}', eval_time: 13m, exp_samples: []}
