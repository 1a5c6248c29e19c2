# n2 is cut off from the other nodes for so long that its replicas are replaced. Clients still reach it.
schedule: 1
name: drop-forgets-former-replica
seed: 1
cluster: { nodes: 4, flare: { split-size: 1MiB, store-down-time: 3s, keep-tombstones: 60m } }
workload: { clients: 6, keys: 3, duration: 24s, think-time: 200ms, mix: [eventual-write, eventual-read], background: [eventual, drops] }
timeline:
  - { at: 2s, for: 20s, partition: { from: n2, to: rest } }
