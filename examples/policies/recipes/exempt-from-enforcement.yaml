apiVersion: v1
kind: Namespace
metadata:
  name: staging
  labels:
    bulkhead.dev/mode: alert                  # overrides the default mode
  annotations:
    bulkhead.dev/workload-mode-limit: alert   # no policy can raise the mode
