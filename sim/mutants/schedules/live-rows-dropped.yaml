schedule: 1
name: live-rows-dropped
seed: 2
cluster: { nodes: 1 }
workload: { clients: 4, watchers: 0, keys: 24, duration: 5s, think-time: 25ms }
timeline:
  - { at: 4s, crash: { node: n1, restart: 100ms } }
expect: { all-steps: false }
