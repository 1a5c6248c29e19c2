# Transfers continue during slow backups, while regions split, merge and change leaders.
schedule: 1
name: backups of busy regions
seed: 1
cluster: { flare: { split-size: 12KiB, keep-versions: 2s } }
workload: { clients: 4, keys: 6, duration: 9s, think-time: 60ms, mix: [transfer], background: [backups] }
timeline:
  - { at: 2s, every: 1500ms, until: 8s, region: { action: split, tries: 3 } }
  - { at: 2s, every: 700ms, until: 9s, region: { action: transfer } }
  - { at: 6s, region: { action: merge, tries: 3 } }
  - { at: 4s, crash: { node: region-leader, point: in-flight, restart: 1s } }
expect: { all-steps: false }
