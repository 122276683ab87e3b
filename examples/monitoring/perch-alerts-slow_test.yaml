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
