# The servers that each Deployment calls once a second.
calls:
  web: [api]
  api: [db]
  db: []
migrate: false # run a hook without labels that calls db
