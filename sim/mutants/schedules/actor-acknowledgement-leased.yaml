# Actors in different regions exchange messages.
schedule: 1
name: actor-acknowledgement-leased
seed: 3
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { actors: true, clients: 2, watchers: 0, operations: 30, think-time: 100ms }
timeline:
  - { on: { mark: workload.started }, after: 400ms, region: { action: split, tries: 5 } }
expect: { all-steps: false }
