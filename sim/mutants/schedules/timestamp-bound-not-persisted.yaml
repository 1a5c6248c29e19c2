# Wall clocks go back while all nodes restart, and clients then overwrite recent keys.
schedule: 1
name: eventual replicas restart in the past
seed: 2
cluster: { flare: { split-size: 64KiB, keep-tombstones: 60m } }
workload: { clients: 1, keys: 2, duration: 9s, think-time: 500ms, mix: [eventual-write, eventual-write, eventual-read], background: [eventual] }
timeline:
  - { at: 4s, crash: { node: all, restart: 100ms } }
  - { at: 4010ms, for: 5s, clock: { node: all, jump: -8s } }
