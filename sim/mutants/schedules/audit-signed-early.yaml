# The followers can commit a checkpoint of the leader's chain while the leader's own disk stalls.
schedule: 1
name: a leader loses audit records that are not durable
seed: 1
cluster: { iam: true }
workload: { clients: 1, watchers: 0, operations: 5 }
timeline:
  - { at: 3s, every: 5s, until: 14s, for: 1s, stall-disk: { node: leader } }
  - { at: 3950ms, every: 5s, until: 14s, crash: { node: leader, restart: 200ms } }
