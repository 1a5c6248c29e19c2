# Two shards write values while one of them collects the files of both.
schedule: 1
name: open-value-file-collected
seed: 18
cluster: { nodes: 1, shards: 2, flare: { split-size: 1KiB, keep-versions: 1s, collect-every: 200ms } }
workload: { clients: 8, keys: 40, duration: 10s, think-time: 60ms, mix: [put, put, get, scan] }
timeline:
  - { at: 0s, for: 10s, slow-reads: { node: n1, by: 20ms..200ms, share: 50% } }
