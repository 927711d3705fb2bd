# Three nodes in containers on one machine, on the ports 7001 to 7003 of 127.0.0.1:
#   docker compose -f packaging/compose.yaml up -d
#   docker compose -f packaging/compose.yaml logs secrets     # shows the admin secret
#   docker compose -f packaging/compose.yaml exec -e SYNOD_SECRET=... node1 \
#     synod init --connect node1:7001 --user admin            # only the first time
#   docker compose -f packaging/compose.yaml exec -e SYNOD_SECRET=... node1 \
#     synod --connect node1:7001 --user admin
name: synod

x-image: &image
  image: synod
  # The image is built locally, by the secrets service.
  pull_policy: never

x-node: &node
  <<: *image
  entrypoint:
    - synod
    - serve
    - --listen=0.0.0.0:7001
    - --cluster=/etc/synod.toml
    - --data=/var/lib/synod
    - --credentials=/etc/synod/credentials.toml
    - --cluster-secret=/etc/synod/cluster.secret
    # The containers' network stays inside this machine, and their ports are published on loopback only.
    - --trusted-network
  restart: unless-stopped
  depends_on:
    secrets:
      condition: service_completed_successfully
  configs:
    - source: members
      target: /etc/synod.toml

services:
  # Creates the secrets on the first run.
  secrets:
    <<: *image
    # Only one service builds: concurrent builds of the same tag conflict.
    build:
      context: ..
      dockerfile: packaging/Dockerfile
    working_dir: /etc/synod
    entrypoint: [/bin/sh, -ec]
    command:
      - |
        [ -e credentials.toml ] || synod credentials add admin --role admin
        [ -e cluster.secret ] || synod credentials cluster
    healthcheck:
      disable: true
    volumes: ["secrets:/etc/synod"]

  node1:
    <<: *node
    command: [--id=1]
    ports: ["127.0.0.1:7001:7001"]
    volumes: ["secrets:/etc/synod:ro", "node1:/var/lib/synod"]

  node2:
    <<: *node
    command: [--id=2]
    ports: ["127.0.0.1:7002:7001"]
    volumes: ["secrets:/etc/synod:ro", "node2:/var/lib/synod"]

  node3:
    <<: *node
    command: [--id=3]
    ports: ["127.0.0.1:7003:7001"]
    volumes: ["secrets:/etc/synod:ro", "node3:/var/lib/synod"]

configs:
  members:
    content: |
      [members]
      1 = "node1:7001"
      2 = "node2:7001"
      3 = "node3:7001"

volumes:
  secrets:
  node1:
  node2:
  node3:
