config:
  nodeSources: [istio-ambient]
