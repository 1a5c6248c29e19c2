# One node sends bursts of calls for one key.
schedule: 1
name: conditional-write-pipelined
seed: 1
cluster: { nodes: 3, flare: { split-size: 1MiB, subscribers: 1 } }
workload: { clients: 0, duration: 5s }
timeline:
  - { at: 4s, for: 1s, probe: { node: n1, calls: hot-key } }
