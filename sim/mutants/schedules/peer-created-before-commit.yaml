# Replicas move to a new store over a slow network, so that the addition of each learner stays
# uncommitted for about as long as the leader waits between attempts to create peers.
schedule: 1
name: learners are added over a slow network
seed: 1
cluster: { joining-nodes: 1, flare: { split-size: 3KiB } }
workload:
  {
    clients: 2,
    keys: 2,
    operations: 200,
    think-time: 300ms,
    mix: [put],
    until: { mark: driver.moved },
  }
timeline:
  - at: 6s
    join: { node: n4, role: store }
  - at: 6s
    for: 20s
    degrade-network: { latency: 200ms..250ms }
  - at: 7s
    store: { node: n1, state: draining }
expect: { marks: [driver.moved] }
