schedule: 1
name: actor-effect-before-commit
seed: 9
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 4, actors: true, watchers: 0, operations: 50, think-time: 100ms }
timeline:
  - { on: { mark: durable.effect-repeated, occurrence: 1 }, crash: { node: n1, restart: 100ms } }
  - { on: { mark: durable.effect-repeated, occurrence: 3 }, crash: { node: n1, restart: 100ms } }
expect: { all-steps: false }
