# Many clients evict each other's sessions before a lost reply is retried. The seed sets the limit.
schedule: 1
name: sessions are evicted between the attempts of a call
seed: 2
cluster: { nodes: 1, flare: { split-size: 64MiB } }
workload: { actors: true, clients: 12, operations: 150, think-time: 2ms }
timeline:
  - { on: { mark: workload.started }, for: 5s, lose-calls: { replies: 30% } }
