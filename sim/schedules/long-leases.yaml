# yaml-language-server: $schema=schedule.schema.json
# Leases outlive the interval of checkpoints, and leaders change in between. No lease may expire early.
schedule: 1
name: long leases are checkpointed
seed: 1
cluster: { nodes: 3 }
workload:
  { clients: 2, watchers: 0, keys: 4, duration: 11m, think-time: 3s, lease-ttl: 305s..400s }
timeline:
  - { at: 330s, transfer: { node: follower } }
  - { at: 400s, crash: { node: leader, restart: 1s } }
