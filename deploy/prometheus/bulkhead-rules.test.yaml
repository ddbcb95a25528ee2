# promtool test rules bulkhead-rules.test.yaml
rule_files: [bulkhead-rules.yaml]
evaluation_interval: 1m
tests:
- name: a healthy node raises nothing
  interval: 1m
  input_series:
  - {series: 'up{job="bulkhead", instance="a"}', values: 1x60}
  - {series: 'up{job="node", instance="a"}', values: 0x60}
  - {series: 'bulkhead_policy_lag_seconds{instance="a"}', values: 0x20 0.01 0x39}
  - {series: 'bulkhead_connections_total{instance="a", direction="egress", verdict="deny"}', values: 0+20x60}
  - {series: 'bulkhead_connections_total{instance="a", direction="egress", verdict="allow"}', values: 0+9000x60}
  - {series: 'bulkhead_alerts_total{instance="a", kind="denied", severity="medium"}', values: 0x10 1x49}
  - {series: 'bulkhead_alerts_total{instance="a", kind="tamper", severity="critical"}', values: 3x60}
  - {series: 'bulkhead_protection_warnings{instance="a"}', values: 0x60}
  - {series: 'bulkhead_policy_errors{instance="a"}', values: 0x60}
  - {series: 'bulkhead_unprotected_containers{instance="a"}', values: 2x5 0x55}
  - {series: 'bulkhead_workload_entries_max{instance="a"}', values: 9000x60}
  - {series: 'bulkhead_workload_entries_limit{instance="a"}', values: 262144x60}
  - {series: 'bulkhead_lost_total{instance="a", queue="flow-log"}', values: 7x60}
  - {series: 'bulkhead_cluster_members{instance="a", state="dead"}', values: 0x60}
  - {series: 'bulkhead_sink_queued_alerts{instance="a", sink="syslog"}', values: 0x40 3x5 0x15}
  alert_rule_test:
  - {eval_time: 50m, alertname: BulkheadDown}
  - {eval_time: 50m, alertname: BulkheadPolicyNotInForce}
  - {eval_time: 50m, alertname: BulkheadManyDenials}
  - {eval_time: 50m, alertname: BulkheadAlert}
  - {eval_time: 50m, alertname: BulkheadProtectionReduced}
  - {eval_time: 50m, alertname: BulkheadPolicyRefused}
  - {eval_time: 50m, alertname: BulkheadEntriesNearLimit}
  - {eval_time: 50m, alertname: BulkheadFlowsLost}
  - {eval_time: 50m, alertname: BulkheadMemberDead}
  - {eval_time: 50m, alertname: BulkheadSinkDown}
  - {eval_time: 50m, alertname: BulkheadUnprotectedContainers}
- name: everything goes wrong at once
  interval: 1m
  input_series:
  - {series: 'up{job="kube-system/bulkhead", instance="a"}', values: 0x60}
  - {series: 'bulkhead_policy_lag_seconds{instance="a"}', values: 0+60x60}
  - {series: 'bulkhead_connections_total{instance="a", direction="egress", verdict="deny"}', values: 0+600x60}
  - {series: 'bulkhead_alerts_total{instance="a", kind="tamper", severity="critical"}', values: 0x45 1x15}
  - {series: 'bulkhead_alerts_total{instance="a", kind="tamper", severity="high"}', values: 0x45 1x15}
  - {series: 'bulkhead_protection_warnings{instance="a"}', values: 2x60}
  - {series: 'bulkhead_policy_errors{instance="a"}', values: 1x60}
  - {series: 'bulkhead_unprotected_containers{instance="a"}', values: 2x60}
  - {series: 'bulkhead_workload_entries_max{instance="a"}', values: 90x60}
  - {series: 'bulkhead_workload_entries_limit{instance="a"}', values: 100x60}
  - {series: 'bulkhead_lost_total{instance="a", queue="flow-log"}', values: 0+60x60}
  - {series: 'bulkhead_cluster_members{instance="a", state="dead"}', values: 1x60}
  - {series: 'bulkhead_cluster_members{instance="b", state="dead"}', values: 1x60}
  - {series: 'bulkhead_sink_queued_alerts{instance="a", sink="syslog"}', values: 7x60}
  alert_rule_test:
  - eval_time: 50m
    alertname: BulkheadDown
    exp_alerts:
    - exp_labels: {severity: critical, job: kube-system/bulkhead, instance: a}
      exp_annotations:
        summary: bulkheadd on a is not responding
        description: The active rules stay. New containers do not start there, and nothing is learned or alerted.
        runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheaddown
  - eval_time: 50m
    alertname: BulkheadPolicyNotInForce
    exp_alerts:
    - exp_labels: {severity: critical, instance: a}
      exp_annotations:
        summary: A workload on a has rules that do not match policy
        description: The oldest change that is not active is 50m 0s old. The previous rules remain active.
        runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadpolicynotinforce
  - eval_time: 50m
    alertname: BulkheadManyDenials
    exp_alerts:
    - exp_labels: {severity: warning, instance: a}
      exp_annotations:
        summary: Policy denies 10 connections a second on a
        description: This is either an attack or a missing rule that disrupts a service.
        runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadmanydenials
  - eval_time: 50m
    alertname: BulkheadAlert
    exp_alerts:
    - exp_labels: {severity: warning, instance: a, kind: tamper}
      exp_annotations:
        summary: Bulkhead reports tamper on a
        description: Run "bulkhead alerts" there.
        runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadalert
  - eval_time: 50m
    alertname: BulkheadProtectionReduced
    exp_alerts:
    - exp_labels: {severity: warning, instance: a}
      exp_annotations:
        summary: Protection on a is reduced
        description: Run "bulkhead status" there to list the 2 reasons.
        runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadprotectionreduced
  - eval_time: 50m
    alertname: BulkheadPolicyRefused
    exp_alerts:
    - exp_labels: {severity: warning, instance: a}
      exp_annotations:
        summary: Policy files on a are refused
        description: Their last good version stays active. Run "bulkhead status" there for the file and line.
        runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadpolicyrefused
  - eval_time: 50m
    alertname: BulkheadEntriesNearLimit
    exp_alerts:
    - exp_labels: {severity: warning, instance: a}
      exp_annotations:
        summary: A workload on a uses 90% of its entry limit
        description: A change beyond the limit is refused for that workload.
        runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadentriesnearlimit
  - eval_time: 50m
    alertname: BulkheadFlowsLost
    exp_alerts:
    - exp_labels: {severity: warning, instance: a, queue: flow-log}
      exp_annotations:
        summary: Bulkhead on a is dropping observations (flow-log)
        description: Verdicts are not affected. Connections may be missing in the graph and in alerts.
        runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadflowslost
  - eval_time: 50m
    alertname: BulkheadMemberDead
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: "Unreachable cluster members: 1"
        description: Policy changes do not reach them.
        runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadmemberdead
  - eval_time: 50m
    alertname: BulkheadSinkDown
    exp_alerts:
    - exp_labels: {severity: warning, instance: a, sink: syslog}
      exp_annotations:
        summary: Alerts of a do not reach syslog
        description: They are queued on disk (7), up to 10000. Run "bulkhead status" there for the cause.
        runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadsinkdown
  - eval_time: 50m
    alertname: BulkheadUnprotectedContainers
    exp_alerts:
    - exp_labels: {severity: warning, instance: a}
      exp_annotations:
        summary: "Containers without rules on a: 2"
        description: They started before Bulkhead was installed, or bypassed its CNI plugin. Run "bulkhead adopt" there.
        runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadunprotectedcontainers
- name: the plugin is not chained
  interval: 1m
  input_series:
  - {series: 'bulkhead_cni_chained{instance="a"}', values: 0x10}
  - {series: 'bulkhead_cni_chained{instance="b"}', values: 0 1x9}
  alert_rule_test:
  - eval_time: 6m
    alertname: BulkheadNotChained
    exp_alerts:
    - exp_labels: {severity: critical, instance: a}
      exp_annotations:
        summary: New containers on a start without rules
        description: The container runtime does not call the CNI plugin. Run "bulkhead status" there.
        runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadnotchained
- name: the emergency switch raises one alert for the cluster
  interval: 1m
  input_series:
  - {series: 'bulkhead_emergency_switch{instance="a"}', values: 0x5 1x30}
  - {series: 'bulkhead_emergency_switch{instance="b"}', values: 0x5 1x30}
  alert_rule_test:
  - {eval_time: 15m, alertname: BulkheadEmergencySwitchOn, exp_alerts: []}
  - eval_time: 30m
    alertname: BulkheadEmergencySwitchOn
    exp_alerts:
    - exp_labels: {severity: warning}
      exp_annotations:
        summary: The emergency switch of Bulkhead is on
        description: Declared modes are ignored. When the cause is fixed, run "bulkhead mode --lift".
        runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheademergencyswitchon
