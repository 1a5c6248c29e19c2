# All nodes send bursts of calls for one key.
schedule: 1
name: pipelined-timestamps-repeat
seed: 1
cluster: { nodes: 3, flare: { split-size: 1MiB } }
workload: { clients: 0, duration: 5s, background: [feeds] }
timeline:
  - { at: 4s, for: 1s, probe: { node: all, calls: hot-key } }
