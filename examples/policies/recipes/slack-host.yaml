sinks:
- webhook: file:///etc/bulkhead/slack-url
  format: slack
  severity: medium   # includes blocked calls; low adds those that mode alert lets pass
