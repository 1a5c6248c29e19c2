schedule: 1
name: foreign-cluster-linked
seed: 1
workload: { clients: 1, watchers: 0, keys: 3, duration: 7s, think-time: 500ms }
timeline:
  - { at: 2s, for: 4s, misconfigure: { node: n2, mistake: foreign-directory } }
expect: { all-steps: false }
