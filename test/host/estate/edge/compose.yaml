# The reverse proxy of the estate. TestHostDocker in deploy/release runs these projects.
version: "3.7"
services:
  proxy:
    image: estate
    command: /estate/roles.sh proxy
    restart: always
    ports: ["8080:80", "8081:81"]
    networks: [front]
    volumes: ["/share/estate:/estate"]
    stop_signal: SIGKILL
networks:
  front: {name: front}
