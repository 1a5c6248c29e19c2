# n3 misses the last deletes, and returns with the old rows after the others have swept.
schedule: 1
name: tombstone-resurrected
seed: 1
cluster: { flare: { split-size: 64KiB, keep-tombstones: 60m } }
workload: { clients: 3, keys: 18, duration: 14s, think-time: 100ms, mix: [eventual-write], background: [eventual] }
timeline:
  - { at: 3s, crash: { node: n3, restart: 10s } }
  - { at: 5s, for: 9s, idle: {} }
