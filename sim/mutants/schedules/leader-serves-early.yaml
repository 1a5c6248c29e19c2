# Leaders move while their logs have entries that the next leader has not applied.
schedule: 1
name: leader-serves-early
seed: 1
cluster: { flare: { split-size: 1MiB } }
workload: { clients: 20, keys: 36, duration: 5s, think-time: 30ms, mix: [put, compare-and-set, get, transfer] }
timeline:
  - { at: 1s, for: 4s, slow-disk: { node: all, sync: 30ms..200ms } }
  - { at: 1500ms, every: 500ms, until: 4500ms, region: { action: transfer } }
expect: { all-steps: false }
