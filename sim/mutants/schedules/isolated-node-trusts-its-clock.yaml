schedule: 1
name: isolated-node-trusts-its-clock
seed: 1
cluster: { flare: {} }
workload: { clients: 2, watchers: 0, duration: 12s, think-time: 200ms, mix: [timestamps] }
timeline:
  - { at: 2s, clock: { node: n3, jump: 1h } }
  - { at: 2s, for: 5.1s, partition: { from: n3, to: rest } }
  - { at: 7.2s, every: 100ms, until: 8s, transfer: { node: n3 } }
expect: { all-steps: false }
