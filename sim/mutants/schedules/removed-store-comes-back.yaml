# An operator sets the store of a removed node up. The change to strong mode must not wait for that store.
schedule: 1
name: removed-store-comes-back
seed: 1
cluster: { nodes: 4, flare: { split-size: 1MiB, keep-tombstones: 60m } }
workload: { clients: 2, duration: 12s, think-time: 300ms, mix: [inspect], background: [eventual] }
timeline:
  - { at: 1s, remove: { node: n4 } }
