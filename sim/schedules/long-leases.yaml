# yaml-language-server: $schema=schedule.schema.json
# Leases outlive the interval of checkpoints, and then the leader changes. No lease may expire early.
schedule: 1
name: long leases are checkpointed
seed: 1
cluster: { nodes: 3 }
workload: { clients: 2, watchers: 0, keys: 4, duration: 7m, think-time: 2s, lease-ttl: 310s..900s }
timeline:
  - { at: 390s, crash: { node: leader, restart: 1s } }
