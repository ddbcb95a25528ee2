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
  app:
    <<: *common
    command: /estate/roles.sh app
    restart: always
    depends_on: [db]
    networks: {default: {}, front: {aliases: [blog]}}
networks:
  front: {external: true}
