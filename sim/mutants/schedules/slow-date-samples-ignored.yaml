schedule: 1
name: slow-date-samples-ignored
seed: 1
cluster: { flare: {} }
workload: { clients: 2, watchers: 0, duration: 16s, think-time: 200ms, mix: [timestamps] }
timeline:
  - { at: 2s, clock: { node: n3, jump: 1h } }
  - { at: 2s, for: 14s, degrade-network: { latency: 270ms..280ms } }
  - { at: 3s, crash: { node: n3, restart: 200ms } }
  - { at: 6s, every: 2s, until: 12s, transfer: { node: n3 } }
expect: { all-steps: false }
