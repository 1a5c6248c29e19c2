# The first logins reach several nodes at once.
schedule: 1
name: keyring-overwritten
seed: 3
cluster: { iam: true }
workload: { clients: 4, operations: 60, think-time: 30ms }
timeline:
  - { at: 0us, for: 12s, slow-disk: { node: all, sync: 5ms..50ms } }
expect: { all-steps: false }
