# The binding is granted and revoked in turns until about 16 s, and then stays revoked. Two nodes are
# cut off one change apart, so that one of them keeps the binding. Both also miss revoked credentials.
schedule: 1
name: nodes miss the last revocation
seed: 2
cluster: { nodes: 5, iam: true }
workload: { clients: 1, watchers: 0, operations: 5 }
timeline:
  - { at: 15s, for: 15s, partition: { from: n4, to: rest } }
  - { at: 15400ms, for: 15s, partition: { from: n5, to: rest } }
