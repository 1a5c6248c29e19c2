# A slow network keeps the replicas sealed long after the leader has read the rows to convert.
schedule: 1
name: clients write during a slow conversion
seed: 1
cluster: { flare: { split-size: 64KiB, keep-tombstones: 60m } }
workload: { clients: 1, keys: 2, operations: 5, mix: [put, get, delete, eventual-write, eventual-write, eventual-read], background: [eventual, modes] }
timeline:
  - { on: { mark: region.converting }, for: 2s, degrade-network: { latency: 300ms..400ms } }
