# Three nodes on one machine. See docs/guides/containers.md.
name: plasma

x-node: &node
  image: plasma
  # The image is built locally. A registry may have another of this name.
  pull_policy: never
  # Has PLASMA_CLUSTER_SECRET, and the secrets of effects.
  env_file: .env
  restart: unless-stopped
  # Longer than limits.stopEffectsMs.
  stop_grace_period: 35s
  mem_limit: 2g
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # The image's check is made more often, so that "docker compose up --wait" returns sooner.
  healthcheck:
    interval: 10s

x-cluster: &cluster
  PLASMA_CLUSTER_NODES: "[n1, n2, n3]"
  PLASMA_LINKS_BOOTSTRAP: "[n1:24791, n2:24791, n3:24791]"

services:
  n1:
    <<: *node
    environment: { <<: *cluster, PLASMA_NODE: n1 }
    ports: ["127.0.0.1:2379:2379", "127.0.0.1:8081:8081"]
    volumes: ["n1:/var/lib/plasma"]
  n2:
    <<: *node
    environment: { <<: *cluster, PLASMA_NODE: n2 }
    ports: ["127.0.0.1:2479:2379", "127.0.0.1:8082:8081"]
    volumes: ["n2:/var/lib/plasma"]
  n3:
    <<: *node
    environment: { <<: *cluster, PLASMA_NODE: n3 }
    ports: ["127.0.0.1:2579:2379", "127.0.0.1:8083:8081"]
    volumes: ["n3:/var/lib/plasma"]

volumes:
  n1:
  n2:
  n3:
