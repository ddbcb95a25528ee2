version: "3.7"
x-common: &common
  image: estate
  volumes: ["/share/estate:/estate"]
  stop_signal: SIGKILL
services:
  db:
    <<: *common
    command: /estate/roles.sh db
    restart: always
    ports: ["5432:5432"]
  app:
    <<: *common
    command: /estate/roles.sh app
    restart: always
    depends_on: [db]
    networks: {default: {}, front: {aliases: [shop]}}
  job:
    <<: *common
    command: /estate/roles.sh job
    profiles: [once]
networks:
  front: {external: true}
