# Six nodes in three regions on one machine, for trying Gyre out and as a template.
#
#   docker compose -p gyre -f deploy/compose.yaml up --build
#
# Clients reach the nodes on 127.0.0.1:7101 to 7106, and need an access token. This creates the first:
#
#   docker compose -p gyre -f deploy/compose.yaml exec -T eu-1 gyre token create operator --allow admin > operator-token
#
# `node deploy/regions.ts` runs this file without containers. deploy/README.md says what to change for real regions.

# The service `secret` builds the image once, and every node waits for it. The image is never pulled from a registry.
x-node: &node
  image: gyre
  pull_policy: never
  restart: unless-stopped
  # Longer than a node needs to finish its requests and commit.
  stop_grace_period: 20s
  read_only: true
  # The released Node executable loads its SQLite driver from here, and Docker's default is noexec.
  tmpfs: ["/tmp:exec"]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Rotate the log: by default, Docker lets it grow until the disk is full.
  logging:
    driver: local
  depends_on:
    secret:
      condition: service_completed_successfully

x-options: &options
  GYRE_LISTEN: 0.0.0.0:7070
  GYRE_PEER_LISTEN: 0.0.0.0:7071
  # For the health check of the image, which runs in the container.
  GYRE_HEALTH_LISTEN: 127.0.0.1:7072
  GYRE_CLUSTER_SECRET_FILE: /secret/cluster-secret
  # These create the cluster together, and only if all their volumes are empty.
  GYRE_FOUNDERS: http://eu-1:7071,http://us-1:7071,http://ap-1:7071
  GYRE_BOOTSTRAP_EXPECT: "6"
  # A node that has lost its volume takes its old place, and copies its data from the others.
  GYRE_AUTO_REPLACE: "true"
  # A number or `all` in .env makes each container a machine of several members: see docs/operations/cores.md.
  GYRE_CORES: ${GYRE_CORES:-}

services:
  # Builds the image, and generates the cluster secret on the first run.
  secret:
    image: gyre
    pull_policy: build
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    entrypoint: [node, -e]
    command:
      - |
        const fs = require("node:fs");
        const file = "/secret/cluster-secret";
        if (!fs.existsSync(file)) {
          const secret = require("node:crypto").randomBytes(32).toString("hex");
          fs.writeFileSync(file, secret + "\n", { mode: 0o600 });
        }
    healthcheck:
      disable: true
    network_mode: none
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    volumes: ["secret:/secret"]

  eu-1:
    <<: *node
    environment:
      <<: *options
      GYRE_REGION: eu
      GYRE_ZONE: a
      GYRE_ADVERTISE: http://eu-1:7070
      GYRE_ADVERTISE_PEER: http://eu-1:7071
    ports: ["127.0.0.1:7101:7070"]
    volumes: ["eu-1:/data", "secret:/secret:ro"]

  us-1:
    <<: *node
    environment:
      <<: *options
      GYRE_REGION: us
      GYRE_ZONE: a
      GYRE_ADVERTISE: http://us-1:7070
      GYRE_ADVERTISE_PEER: http://us-1:7071
    ports: ["127.0.0.1:7102:7070"]
    volumes: ["us-1:/data", "secret:/secret:ro"]

  ap-1:
    <<: *node
    environment:
      <<: *options
      GYRE_REGION: ap
      GYRE_ZONE: a
      GYRE_ADVERTISE: http://ap-1:7070
      GYRE_ADVERTISE_PEER: http://ap-1:7071
    ports: ["127.0.0.1:7103:7070"]
    volumes: ["ap-1:/data", "secret:/secret:ro"]

  eu-2:
    <<: *node
    environment:
      <<: *options
      GYRE_REGION: eu
      GYRE_ZONE: b
      GYRE_ADVERTISE: http://eu-2:7070
      GYRE_ADVERTISE_PEER: http://eu-2:7071
    ports: ["127.0.0.1:7104:7070"]
    volumes: ["eu-2:/data", "secret:/secret:ro"]

  us-2:
    <<: *node
    environment:
      <<: *options
      GYRE_REGION: us
      GYRE_ZONE: b
      GYRE_ADVERTISE: http://us-2:7070
      GYRE_ADVERTISE_PEER: http://us-2:7071
    ports: ["127.0.0.1:7105:7070"]
    volumes: ["us-2:/data", "secret:/secret:ro"]

  ap-2:
    <<: *node
    environment:
      <<: *options
      GYRE_REGION: ap
      GYRE_ZONE: b
      GYRE_ADVERTISE: http://ap-2:7070
      GYRE_ADVERTISE_PEER: http://ap-2:7071
    ports: ["127.0.0.1:7106:7070"]
    volumes: ["ap-2:/data", "secret:/secret:ro"]

volumes:
  secret:
  eu-1:
  us-1:
  ap-1:
  eu-2:
  us-2:
  ap-2:
