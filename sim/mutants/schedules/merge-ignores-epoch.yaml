# Regions split while the source is being sealed, which changes the epoch of the target.
schedule: 1
name: the target splits during a merge
seed: 1
cluster: { flare: { split-size: 3KiB, merge: true } }
workload: { clients: 3, keys: 6, duration: 10s, think-time: 100ms, mix: [put, append] }
timeline:
  - { at: 2s, for: 8s, slow-disk: { node: all, sync: 10ms..60ms } }
  - { at: 2s, every: 300ms, until: 9s, region: { action: merge } }
  - { at: 2s, every: 100ms, until: 9s, region: { action: split } }
expect: { all-steps: false }
