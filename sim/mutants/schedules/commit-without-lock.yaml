# Some requests are later than locks last. Readers roll those transactions back, and the commits arrive afterwards.
schedule: 1
name: commit-without-lock
seed: 1
cluster: { flare: { split-size: 2KiB } }
workload:
  clients: 18
  keys: 24
  duration: 8s
  think-time: 100ms
  mix: [transfer, transfer, scan-past]
  late: { share: 100%, by: 100ms..150ms }
timeline:
  - { at: 4s, for: 3800ms, pause: { node: region-leader } }
