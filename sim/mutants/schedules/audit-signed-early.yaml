# The followers can commit a checkpoint of the leader's chain while the leader's own disk stalls.
schedule: 1
name: audit-signed-early
seed: 1
cluster: { iam: true }
workload: { clients: 4, operations: 400, think-time: 60ms }
timeline:
  - { at: 3s, every: 5s, until: 14s, for: 1s, stall-disk: { node: leader } }
  - { at: 3950ms, every: 5s, until: 14s, crash: { node: leader, restart: 200ms } }
expect: { all-steps: false }
