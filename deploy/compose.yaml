# Three nodes and a NATS server on one machine. Needs Compose 2.23.1 or newer.
#   export KVORUM_TOKEN=$(node -p 'crypto.randomUUID()')
#   docker compose -f deploy/compose.yaml up --build --wait
name: kvorum

x-service: &service
  image: kvorum:local
  # The image is built here, and exists in no registry.
  pull_policy: never
  restart: unless-stopped
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *service
  command: [node]
  depends_on: [nats]
  configs: [tokens, nats-token]
  mem_limit: 1g
  # On SIGTERM a node transfers its leaderships.
  stop_grace_period: 15s
  healthcheck:
    test:
      - CMD
      - node
      - -e
      - >-
        fetch("http://127.0.0.1:" + process.env.KVORUM_HTTP.split(":")[1] + "/readyz")
        .then((response) => process.exit(response.ok ? 0 : 1))
    interval: 5s
    start_period: 1m

x-environment: &environment
  KVORUM_CLUSTER: compose
  KVORUM_BOOTSTRAP_EXPECT: "3"
  # These apply when the cluster is created, and not to existing volumes.
  KVORUM_PARTITION: ${KVORUM_PARTITION:-}
  KVORUM_SHARDS: ${KVORUM_SHARDS:-}
  KVORUM_HISTORY: ${KVORUM_HISTORY:-}
  KVORUM_NATS: nats://nats:4222
  KVORUM_NATS_MAX_PENDING: 256MiB
  KVORUM_NATS_TOKEN_FILE: /nats-token
  KVORUM_TOKEN_FILE: /tokens

services:
  nats:
    <<: *service
    build: { context: .., dockerfile: deploy/Dockerfile }
    entrypoint: [nats-server]
    command: [-c, /nats-server.conf]
    configs: [nats-server.conf]
  n1:
    <<: *node
    environment: { <<: *environment, KVORUM_NAME: n1, KVORUM_ADVERTISE: n1, KVORUM_HTTP: "0.0.0.0:7401" }
    ports: ["127.0.0.1:7401:7401"]
    volumes: ["n1:/var/lib/kvorum"]
  n2:
    <<: *node
    environment: { <<: *environment, KVORUM_NAME: n2, KVORUM_ADVERTISE: n2, KVORUM_HTTP: "0.0.0.0:7402" }
    ports: ["127.0.0.1:7402:7402"]
    volumes: ["n2:/var/lib/kvorum"]
  n3:
    <<: *node
    environment: { <<: *environment, KVORUM_NAME: n3, KVORUM_ADVERTISE: n3, KVORUM_HTTP: "0.0.0.0:7403" }
    ports: ["127.0.0.1:7403:7403"]
    volumes: ["n3:/var/lib/kvorum"]

# A NATS login has the rights of an admin token, so one secret serves as both.
configs:
  tokens:
    content: ${KVORUM_TOKEN:?set it to a random string of letters, digits and hyphens} admin
  nats-token:
    content: ${KVORUM_TOKEN}
  nats-server.conf:
    content: |
      authorization { token: "${KVORUM_TOKEN}" }
      max_pending: 256MB
      ping_interval: "1s"
      ping_max: 2
      write_deadline: "1s"

volumes:
  n1:
  n2:
  n3:
