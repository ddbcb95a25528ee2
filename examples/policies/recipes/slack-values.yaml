config:
  sinks:
  - webhook: file:///etc/bulkhead-slack/url
    format: slack
    severity: medium
extraVolumes:
- name: slack
  secret:
    secretName: bulkhead-slack
    defaultMode: 0400
    optional: true   # a missing Secret must not keep the firewall from starting
extraVolumeMounts:
- {name: slack, mountPath: /etc/bulkhead-slack, readOnly: true}
