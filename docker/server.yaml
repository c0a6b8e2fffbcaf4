# A server with one data directory, for development and small sites.
#
#   docker build -f Dockerfile -t cairn ..        # in this directory
#   docker compose -f server.yaml up -d --wait
#   docker compose -f server.yaml exec cairn cairn profile --dir /data      # shows the root credentials
#
# S3 is on http://127.0.0.1:9000 and the web console on http://127.0.0.1:9001.

# docker-compose before 1.27 needs this line. Newer versions ignore it with a warning.
version: "2.4"

services:
  cairn:
    image: ${CAIRN_IMAGE:-cairn}
    restart: unless-stopped
    stop_grace_period: 40s
    # The credentials of root, if the environment of compose has them. Otherwise the first start generates some.
    # Set CAIRN_NO_NEW_STORE=true after the first start, so that a missing volume does not become an empty store.
    environment: [CAIRN_ROOT_ACCESS_KEY, CAIRN_ROOT_SECRET_KEY, CAIRN_BUCKETS, CAIRN_NO_NEW_STORE, "CAIRN_CONSOLE=:9001"]
    ports: ["${CAIRN_S3_1:-127.0.0.1:9000}:9000", "${CAIRN_CONSOLE_PORT:-127.0.0.1:9001}:9001"]
    volumes: ["data:/data"]
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    logging:
      driver: json-file
      options: {max-size: 10m, max-file: "3"}

volumes:
  data: {}
