# All nodes send bursts of calls for one key, and each call is delivered twice.
schedule: 1
name: retry-pipelined
seed: 1
cluster: { nodes: 3, flare: { split-size: 1MiB } }
workload: { clients: 0, duration: 3s }
timeline:
  - { at: 2s, for: 1s, repeat-calls: { share: 50% } }
  - { at: 2s, for: 1s, probe: { node: all, calls: hot-key } }
