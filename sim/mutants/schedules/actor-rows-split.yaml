# The splits follow the workload, because an actor whose rows are split retries forever.
schedule: 1
name: actor-rows-split
seed: 4
cluster: { nodes: 1, flare: { split-size: 1MiB } }
workload: { clients: 2, actors: true, watchers: 0, operations: 4, think-time: 10ms }
timeline:
  - { at: 6s, every: 200ms, until: 7s, region: { action: split } }
