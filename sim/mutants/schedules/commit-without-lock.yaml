# A node is cut off for longer than locks last, while its router is between prewrite and commit.
# Readers roll those transactions back, and the commits arrive afterwards.
schedule: 1
name: commit-without-lock
seed: 6
cluster: { flare: { split-size: 4KiB } }
workload:
  clients: 18
  keys: 64
  duration: 20s
  think-time: 100ms
  mix: [transfer, transfer, get]
  late: { share: 100%, by: 20ms..40ms }
timeline:
  - { at: 2s, every: 7s, until: 17s, for: 4500ms, pause: { node: follower } }
