# A slow network keeps the replicas sealed long after the leader has read the rows to convert.
schedule: 1
name: sealed-takes-writes
seed: 1
cluster: { flare: { split-size: 64KiB, keep-tombstones: 60m } }
workload: { clients: 6, keys: 18, duration: 12s, think-time: 100ms, mix: [eventual-write, scan], background: [eventual, modes] }
timeline:
  - { on: { mark: region.converting }, for: 2s, degrade-network: { latency: 300ms..400ms } }
