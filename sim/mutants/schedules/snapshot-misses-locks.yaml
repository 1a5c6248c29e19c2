# Commits are late, so regions hold locks when a returning store gets their snapshots.
schedule: 1
name: a snapshot is taken of a region with locks
seed: 1
cluster: { compact-entries: 10, keep-entries: 0, flare: { split-size: 8KiB } }
workload:
  clients: 12
  keys: 36
  duration: 8s
  think-time: 20ms
  mix: [transfer]
  late: { share: 100%, by: 100ms..300ms }
timeline:
  - { at: 3s, crash: { node: follower, restart: 3500ms } }
