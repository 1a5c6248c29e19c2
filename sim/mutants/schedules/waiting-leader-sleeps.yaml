schedule: 1
name: waiting-leader-sleeps
seed: 1
cluster: { flare: { split-size: 64KiB } }
workload: { clients: 1, keys: 2, duration: 14s, think-time: 500ms, mix: [get] }
timeline:
  - { at: 3s, for: 11s, idle: {} }
  - { at: 3s, crash: { node: all, restart: 100ms } }
  - { at: 3200ms, for: 10s, full-disk: { node: all, free: 100MiB } }
expect: { all-steps: false }
