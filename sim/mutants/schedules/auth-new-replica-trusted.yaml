# Learners with slow disks join, and are called before they have caught up.
schedule: 1
name: auth-new-replica-trusted
seed: 2
cluster: { joining-nodes: 3 }
workload: { clients: 1, watchers: 0, operations: 0, etcd-auth: true }
timeline:
  - { at: 4s, join: { node: n4, role: learner } }
  - { at: 4s, for: 5s, slow-disk: { node: n4, sync: 300ms..600ms } }
  - { at: 10s, join: { node: n5, role: learner } }
  - { at: 10s, for: 5s, slow-disk: { node: n5, sync: 300ms..600ms } }
  - { at: 16s, join: { node: n6, role: learner } }
  - { at: 16s, for: 5s, slow-disk: { node: n6, sync: 300ms..600ms } }
expect: { all-steps: false }
