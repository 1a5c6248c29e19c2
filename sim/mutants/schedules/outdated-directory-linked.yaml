schedule: 1
name: wrong data directories
seed: 1
cluster: { nodes: 3 }
workload: { clients: 1, watchers: 0, keys: 3, duration: 12s, think-time: 500ms }
timeline:
  - { at: 2s, for: 4s, misconfigure: { node: n1, mistake: old-directory } }
  - { at: 8s, for: 4s, misconfigure: { node: n2, mistake: foreign-directory } }
