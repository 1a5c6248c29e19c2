# Commits are late, so regions hold locks when they split.
schedule: 1
name: regions with locks split
seed: 1
cluster: { nodes: 1, flare: { split-size: 8KiB } }
workload:
  clients: 12
  keys: 36
  duration: 6s
  think-time: 20ms
  mix: [transfer]
  late: { share: 100%, by: 100ms..300ms }
timeline:
  - { at: 3s, every: 500ms, until: 5s, region: { action: split, tries: 3 } }
