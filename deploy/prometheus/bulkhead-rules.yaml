# Alert rules for Prometheus: add this file to rule_files, or its groups to a PrometheusRule.
# What to do about each: docs/reference/monitoring.md. Tests: bulkhead-rules.test.yaml.
groups:
- name: bulkhead
  rules:
  - alert: BulkheadDown
    expr: up{job=~".*bulkhead.*"} == 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: bulkheadd on {{ $labels.instance }} is not responding
      description: The active rules stay. New containers do not start there, and nothing is learned or alerted.
      runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheaddown
  - alert: BulkheadPolicyNotInForce
    expr: bulkhead_policy_lag_seconds > 60
    for: 2m
    labels: {severity: critical}
    annotations:
      summary: A workload on {{ $labels.instance }} has rules that do not match policy
      description: The oldest change that is not active is {{ $value | humanizeDuration }} old. The previous rules remain active.
      runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadpolicynotinforce
  - alert: BulkheadUnprotectedContainers
    expr: bulkhead_unprotected_containers > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "Containers without rules on {{ $labels.instance }}: {{ $value }}"
      description: They started before Bulkhead was installed, or bypassed its CNI plugin. Run "bulkhead adopt" there.
      runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadunprotectedcontainers
  - alert: BulkheadNotChained
    expr: bulkhead_cni_chained == 0
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: New containers on {{ $labels.instance }} start without rules
      description: The container runtime does not call the CNI plugin. Run "bulkhead status" there.
      runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadnotchained
  - alert: BulkheadManyDenials
    expr: sum by (instance) (rate(bulkhead_connections_total{verdict="deny"}[5m])) > 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: Policy denies {{ $value | humanize }} connections a second on {{ $labels.instance }}
      description: This is either an attack or a missing rule that disrupts a service.
      runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadmanydenials
  - alert: BulkheadAlert
    expr: sum by (instance, kind) (increase(bulkhead_alerts_total{severity=~"high|critical"}[10m])) > 0
    labels: {severity: warning}
    annotations:
      summary: Bulkhead reports {{ $labels.kind }} on {{ $labels.instance }}
      description: Run "bulkhead alerts" there.
      runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadalert
  - alert: BulkheadProtectionReduced
    expr: bulkhead_protection_warnings > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: Protection on {{ $labels.instance }} is reduced
      description: Run "bulkhead status" there to list the {{ $value }} reasons.
      runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadprotectionreduced
  - alert: BulkheadEmergencySwitchOn
    expr: max without (instance, pod, node) (bulkhead_emergency_switch) == 1
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The emergency switch of Bulkhead is on
      description: Declared modes are ignored. When the cause is fixed, run "bulkhead mode --lift".
      runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheademergencyswitchon
  - alert: BulkheadPolicyRefused
    expr: bulkhead_policy_errors > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: Policy files on {{ $labels.instance }} are refused
      description: Their last good version stays active. Run "bulkhead status" there for the file and line.
      runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadpolicyrefused
  - alert: BulkheadEntriesNearLimit
    expr: bulkhead_workload_entries_max / bulkhead_workload_entries_limit > 0.8
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: A workload on {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its entry limit
      description: A change beyond the limit is refused for that workload.
      runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadentriesnearlimit
  - alert: BulkheadFlowsLost
    expr: sum by (instance, queue) (rate(bulkhead_lost_total[10m])) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: Bulkhead on {{ $labels.instance }} is dropping observations ({{ $labels.queue }})
      description: Verdicts are not affected. Connections may be missing in the graph and in alerts.
      runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadflowslost
  - alert: BulkheadSinkDown
    expr: bulkhead_sink_queued_alerts > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: Alerts of {{ $labels.instance }} do not reach {{ $labels.sink }}
      description: They are queued on disk ({{ $value }}), up to 10000. Run "bulkhead status" there for the cause.
      runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadsinkdown
  - alert: BulkheadMemberDead
    expr: max(bulkhead_cluster_members{state="dead"}) > 0
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: "Unreachable cluster members: {{ $value }}"
      description: Policy changes do not reach them.
      runbook_url: https://github.com/bulkhead-firewall/bulkhead/blob/main/docs/reference/monitoring.md#bulkheadmemberdead
