# The watchers lose their streams, and fail over to the store.
schedule: 1
name: store-accepts-watch
seed: 1
cluster: { nodes: 1, joining-nodes: 1 }
workload: { clients: 1, watchers: 2, duration: 5s, think-time: 1s }
timeline:
  - { at: 500ms, join: { node: n2, role: store } }
  - { at: 3s, crash: { node: n1, restart: 500ms } }
expect: { all-steps: false }
