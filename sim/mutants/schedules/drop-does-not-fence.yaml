# Two nodes do not hear from the placement driver while it drops a namespace, and one may have its only replica.
schedule: 1
name: drop-does-not-fence
seed: 1
cluster: { nodes: 5, flare: { split-size: 1MiB, replicas: 1 } }
workload: { clients: 6, duration: 14s, think-time: 100ms, mix: [put, get, get], background: [drops] }
timeline:
  - { on: { mark: driver.namespace-dropped }, for: 2s, partition: { from: trigger, to: [n1, n2] } }
  - { on: { mark: driver.namespace-dropped, occurrence: 2 }, for: 2s, partition: { from: trigger, to: [n2, n3] } }
  - { on: { mark: driver.namespace-dropped, occurrence: 3 }, for: 2s, partition: { from: trigger, to: [n4, n5] } }
expect: { all-steps: false }
