# Hosts restart between the commit of a message and its acknowledgement, so senders repeat it.
schedule: 1
name: messages are sent again
seed: 1
cluster: { nodes: 1, flare: { split-size: 64KiB } }
workload: { actors: true, clients: 4, duration: 7s, think-time: 100ms }
timeline:
  - { at: 2s, for: 5s, slow-disk: { node: n1, sync: 20ms..60ms } }
  - { at: 3s, every: 800ms, until: 7s, crash: { node: n1, point: durable, restart: 50ms } }
expect: { all-steps: false }
