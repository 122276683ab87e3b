# These tests cover the rules that take days to fire, and evaluate them once an hour.
rule_files: [perch-alerts.yaml]
evaluation_interval: 1h
tests:
- name: "PerchHeld: a node that is held for two days"
  interval: 1h
  input_series:
  - {series: 'perch_held{instance="cp-1", job="perch"}', values: '1x60'}
  - {series: 'perch_held_pods{instance="cp-1", job="perch"}', values: '0x60'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchHeld", alertstate="firing"}', eval_time: 23h, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchHeld", alertstate="firing"}
    eval_time: 47h
    exp_samples: [{labels: 'ALERTS{alertname="PerchHeld", alertstate="firing", instance="cp-1", job="perch", severity="warning"}', value: 1}]
- name: "PerchHeld: a Pod that is held for two days"
  interval: 1h
  input_series:
  - {series: 'perch_held{instance="cp-1", job="perch"}', values: '0x60'}
  - {series: 'perch_held_pods{instance="cp-1", job="perch"}', values: '1x60'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchHeld", alertstate="firing"}', eval_time: 23h, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchHeld", alertstate="firing"}
    eval_time: 47h
    exp_samples: [{labels: 'ALERTS{alertname="PerchHeld", alertstate="firing", instance="cp-1", job="perch", severity="warning"}', value: 1}]
- name: "PerchHeld: a node that is held for a day at most"
  interval: 1h
  input_series:
  - {series: 'perch_held{instance="cp-1", job="perch"}', values: '1x20 0x40'}
  - {series: 'perch_held_pods{instance="cp-1", job="perch"}', values: '0x60'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchHeld", alertstate="firing"}
    eval_time: 47h
    exp_samples: []
- name: "PerchWindowWaiting: a window that does not come"
  interval: 1h
  input_series:
  - {series: 'perch_waiting{instance="cp-1", job="perch", for="window"}', values: '1x230'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchWindowWaiting", alertstate="firing"}', eval_time: 7d, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchWindowWaiting", alertstate="firing"}
    eval_time: 9d
    exp_samples: [{labels: 'ALERTS{alertname="PerchWindowWaiting", alertstate="firing", for="window", instance="cp-1", job="perch", severity="warning"}', value: 1}]
- name: "PerchTurnWaiting: a rollout that stands still, for a slot and then for etcd"
  interval: 1h
  input_series:
  - {series: 'perch_waiting{instance="cp-1", job="perch", for="turn"}', values: '1x12 0x60'}
  - {series: 'perch_waiting{instance="cp-1", job="perch", for="etcd"}', values: '0x12 1x60'}
  promql_expr_test:
  - {expr: 'ALERTS{alertname="PerchTurnWaiting", alertstate="firing"}', eval_time: 20h, exp_samples: []} # not yet
  - expr: ALERTS{alertname="PerchTurnWaiting", alertstate="firing"}
    eval_time: 26h
    exp_samples: [{labels: 'ALERTS{alertname="PerchTurnWaiting", alertstate="firing", instance="cp-1", job="perch", severity="warning"}', value: 1}]
- name: "PerchTurnWaiting: a rollout that goes on within a day"
  interval: 1h
  input_series:
  - {series: 'perch_waiting{instance="cp-1", job="perch", for="turn"}', values: '1x20 0x40'}
  - {series: 'perch_waiting{instance="cp-1", job="perch", for="etcd"}', values: '0x60'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchTurnWaiting", alertstate="firing"}
    eval_time: 47h
    exp_samples: []
- name: "PerchWindowWaiting: a window that comes each week"
  interval: 1h
  input_series:
  - {series: 'perch_waiting{instance="cp-1", job="perch", for="window"}', values: '1x160 0x2 1x100'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchWindowWaiting", alertstate="firing"}
    eval_time: 9d
    exp_samples: []
- name: "PerchBackupOld: none follows the first one"
  interval: 5m
  input_series:
  - {series: 'perch_etcd_size_bytes{instance="cp-1", job="perch"}', values: '1000x1000'}
  - {series: 'perch_backup_timestamp_seconds{instance="cp-1", job="perch"}', values: '1x1000'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchBackupOld", alertstate="firing"}
    eval_time: 26h
    exp_samples: []
  - expr: ALERTS{alertname="PerchBackupOld", alertstate="firing"}
    eval_time: 28h
    exp_samples: [{labels: 'ALERTS{alertname="PerchBackupOld", alertstate="firing", instance="cp-1", job="perch", severity="warning"}', value: 1}]
- name: "PerchBackupOld: the node has never had one"
  interval: 5m
  input_series:
  - {series: 'perch_etcd_size_bytes{instance="cp-1", job="perch"}', values: '1000x1000'}
  - {series: 'perch_backup_timestamp_seconds{instance="cp-1", job="perch"}', values: '0x1000'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchBackupOld", alertstate="firing"}
    eval_time: 28h
    exp_samples: []
- name: "PerchBackupCopyOld: none follows the first one"
  interval: 5m
  input_series:
  - {series: 'perch_etcd_size_bytes{instance="cp-1", job="perch"}', values: '1000x1000'}
  - {series: 'perch_backup_copy_timestamp_seconds{instance="cp-1", job="perch"}', values: '1x1000'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchBackupCopyOld", alertstate="firing"}
    eval_time: 26h
    exp_samples: []
  - expr: ALERTS{alertname="PerchBackupCopyOld", alertstate="firing"}
    eval_time: 28h
    exp_samples: [{labels: 'ALERTS{alertname="PerchBackupCopyOld", alertstate="firing", instance="cp-1", job="perch", severity="warning"}', value: 1}]
- name: "PerchBackupCopyOld: the node has never had one"
  interval: 5m
  input_series:
  - {series: 'perch_etcd_size_bytes{instance="cp-1", job="perch"}', values: '1000x1000'}
  - {series: 'perch_backup_copy_timestamp_seconds{instance="cp-1", job="perch"}', values: '0x1000'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchBackupCopyOld", alertstate="firing"}
    eval_time: 28h
    exp_samples: []
- name: "PerchBackupUnproven: no drill follows the first one"
  interval: 5m
  input_series:
  - {series: 'perch_etcd_size_bytes{instance="cp-1", job="perch"}', values: '1000x1000'}
  - {series: 'perch_backup_timestamp_seconds{instance="cp-1", job="perch"}', values: '1x1000'}
  - {series: 'perch_backup_drill_timestamp_seconds{instance="cp-1", job="perch"}', values: '1x1000'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchBackupUnproven", alertstate="firing"}
    eval_time: 73h
    exp_samples: []
  - expr: ALERTS{alertname="PerchBackupUnproven", alertstate="firing"}
    eval_time: 75h
    exp_samples: [{labels: 'ALERTS{alertname="PerchBackupUnproven", alertstate="firing", instance="cp-1", job="perch", severity="warning"}', value: 1}]
- name: "PerchBackupUnproven: the node takes no backups"
  interval: 5m
  input_series:
  - {series: 'perch_etcd_size_bytes{instance="cp-1", job="perch"}', values: '1000x1000'}
  - {series: 'perch_backup_timestamp_seconds{instance="cp-1", job="perch"}', values: '0x1000'}
  - {series: 'perch_backup_drill_timestamp_seconds{instance="cp-1", job="perch"}', values: '0x1000'}
  promql_expr_test:
  - expr: ALERTS{alertname="PerchBackupUnproven", alertstate="firing"}
    eval_time: 75h
    exp_samples: []
