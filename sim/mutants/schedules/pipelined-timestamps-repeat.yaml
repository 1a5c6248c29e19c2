# All nodes send bursts of calls for one key.
schedule: 1
name: pipelined-timestamps-repeat
seed: 1
cluster: { nodes: 3, flare: { split-size: 1MiB, subscribers: 1 } }
workload: { clients: 0, duration: 5s }
timeline:
  - { at: 4s, for: 1s, probe: { node: all, calls: hot-key } }
