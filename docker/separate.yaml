# A cluster on one machine with six storage nodes, of which three are voters, and two gateways.
#
#   docker build -f Dockerfile -t cairn ..        # in this directory
#   cp .env.example .env                          # choose the credentials in this file
#   docker compose -f separate.yaml up -d --wait
#
#   gateway1 :9000 ─┐            ┌─ node1  node2  node3   metadata and shards
#   gateway2 :9001 ─┴── QUIC ────┴─ node4  node5  node6   shards, coding 4+2
#
# node1 creates the cluster and writes a one-time token for each other process to the volume `join`. The
# others wait for their tokens, so the processes can start in any order. --init, --issue and --token-file
# have no effect after the first start. README.md explains how to replace node1 if its volume is lost.

# docker-compose before 1.27 needs this line. Newer versions ignore it with a warning.
version: "2.4"

x-process: &process
  image: ${CAIRN_IMAGE:-cairn}
  restart: unless-stopped
  stop_grace_period: 40s
  ulimits:
    nofile:
      soft: ${CAIRN_NOFILE:-65536}
      hard: ${CAIRN_NOFILE:-65536}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}

# The node is healthy if it answers on its advertised address with the certificate of the cluster.
x-node: &node
  <<: *process
  healthcheck:
    test: ["CMD", "/usr/local/bin/cairn", "health", "--node", "/data"]
    interval: 10s
    timeout: 6s
    start_period: 60s
    retries: 3

# The gateway is healthy if the metadata is available and enough disks can be read. After a stop signal it
# accepts requests for five more seconds, so that a load balancer notices that it is not ready.
x-gateway: &gateway
  <<: *process
  stop_grace_period: 45s
  healthcheck:
    test: ["CMD", "/usr/local/bin/cairn", "health"]
    interval: 10s
    timeout: 6s
    start_period: 60s
    retries: 3

services:
  node1:
    <<: *node
    command: ["storage-node", "/data", "--advertise", "node1:9100", "--init", "--coding", "4+2",
              "--issue", "storage+metadata=/join/node2",
              "--issue", "storage+metadata=/join/node3",
              "--issue", "storage=/join/node4",
              "--issue", "storage=/join/node5",
              "--issue", "storage=/join/node6",
              "--issue", "gateway=/join/gateway1",
              "--issue", "gateway=/join/gateway2"]
    environment:
      CAIRN_ROOT_ACCESS_KEY: ${CAIRN_ROOT_ACCESS_KEY:?set it in .env}
      CAIRN_ROOT_SECRET_KEY: ${CAIRN_ROOT_SECRET_KEY:?set it in .env}
    volumes: ["node1:/data", "join:/join"]

  node2:
    <<: *node
    command: ["storage-node", "/data", "--advertise", "node2:9100", "--metadata", "--token-file", "/join/node2"]
    volumes: ["node2:/data", "join:/join"]

  node3:
    <<: *node
    command: ["storage-node", "/data", "--advertise", "node3:9100", "--metadata", "--token-file", "/join/node3"]
    volumes: ["node3:/data", "join:/join"]

  node4:
    <<: *node
    command: ["storage-node", "/data", "--advertise", "node4:9100", "--token-file", "/join/node4"]
    volumes: ["node4:/data", "join:/join:ro"]

  node5:
    <<: *node
    command: ["storage-node", "/data", "--advertise", "node5:9100", "--token-file", "/join/node5"]
    volumes: ["node5:/data", "join:/join:ro"]

  node6:
    <<: *node
    command: ["storage-node", "/data", "--advertise", "node6:9100", "--token-file", "/join/node6"]
    volumes: ["node6:/data", "join:/join:ro"]

  gateway1:
    <<: *gateway
    command: ["gateway", "/data", "--leave", "5", "--token-file", "/join/gateway1"]
    ports: ["${CAIRN_S3_1:-127.0.0.1:9000}:9000"]
    volumes: ["gateway1:/data", "join:/join:ro"]

  gateway2:
    <<: *gateway
    command: ["gateway", "/data", "--leave", "5", "--token-file", "/join/gateway2"]
    ports: ["${CAIRN_S3_2:-127.0.0.1:9001}:9000"]
    volumes: ["gateway2:/data", "join:/join:ro"]

volumes:
  join: {}
  node1: {}
  node2: {}
  node3: {}
  node4: {}
  node5: {}
  node6: {}
  gateway1: {}
  gateway2: {}
