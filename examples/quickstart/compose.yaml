# The application of the Compose quick start: web calls api, and api calls db, ten times a second.
services:
  db:
    image: busybox:1.37
    command: [/bin/sh, -c, 'echo hello from db >/tmp/index.html; httpd -f -p 8080 -h /tmp']
    stop_signal: SIGKILL
  api:
    image: busybox:1.37
    command: [/bin/sh, -c, 'echo hello from api >/tmp/index.html; httpd -p 8080 -h /tmp; for i in $$(seq 36000); do wget -qO- db:8080; sleep 0.1; done']
    stop_signal: SIGKILL
    depends_on: [db]
  web:
    image: busybox:1.37
    command: [/bin/sh, -c, 'for i in $$(seq 36000); do wget -qO- api:8080; sleep 0.1; done']
    stop_signal: SIGKILL
    depends_on: [api]
