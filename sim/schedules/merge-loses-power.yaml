# yaml-language-server: $schema=schedule.schema.json
# A store loses power right after sealing its replica of a merge source. The target may absorb the
# source only after that store has restarted and its replica is durable.
schedule: 1
name: a store loses power in the middle of a merge
seed: 7
cluster: { nodes: 3, flare: { split-size: 24KiB } }
workload:
  {
    clients: 3,
    keys: 4,
    operations: 400,
    think-time: 150ms,
    until: { mark: driver.source-destroyed },
  }
timeline:
  - at: 4700ms
    region: { action: split, tries: 20 }
  - on: { mark: region.split }
    region: { action: merge, tries: 20 }
  - on: { mark: region.sealed, occurrence: 2 }
    after: 100us
    crash: { node: trigger, restart: 800ms }
expect: { marks: [region.merged, driver.source-destroyed] }
