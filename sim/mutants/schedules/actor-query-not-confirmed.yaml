# The leader is cut off, and its slow clock keeps it from stepping down.
schedule: 1
name: actor-query-not-confirmed
seed: 14
cluster: { flare: { split-size: 1MiB } }
workload: { actors: true, clients: 6, readers: 5, duration: 8s, think-time: 300ms }
timeline:
  - { on: { mark: workload.started }, after: 1s, clock: { node: region-leader, drift: -800000ppm } }
  - { on: { mark: workload.started }, after: 1s, for: 5s, partition: { from: region-leader, to: rest } }
expect: { all-steps: false }
