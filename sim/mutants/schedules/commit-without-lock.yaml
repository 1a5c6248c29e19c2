# A node is paused for longer than locks last, while its clients are between prewrite and commit.
# Readers roll those transactions back, and the commits arrive afterwards.
schedule: 1
name: commits arrive after their rollback
seed: 1
cluster: { flare: { split-size: 4KiB } }
workload:
  clients: 18
  keys: 24
  duration: 8s
  think-time: 20ms
  mix: [transfer, transfer, scan-past]
  late: { share: 100%, by: 100ms..150ms }
timeline:
  - { at: 4s, for: 3800ms, pause: { node: follower } }
