schedule: 1
name: window-not-persisted
seed: 1
cluster: { nodes: 1, flare: { split-size: 64KiB } }
workload: { clients: 1, watchers: 0, keys: 2, duration: 6s, think-time: 100ms, mix: [timestamps] }
timeline:
  - { at: 4s, crash: { node: n1, restart: 100ms } }
  - { at: 4.01s, clock: { node: n1, jump: -20s } }
expect: { all-steps: false }
