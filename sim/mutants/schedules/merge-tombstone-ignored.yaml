# A disk stalls just after the target has written the source's tombstone, so the store does not
# learn of the merge yet. The source then restarts twice: once to resume its destruction, and once
# to read the tombstone again. `throw` hits the older region, which is the source of half
# the merges, so there are three. With a worker shard, the store's reply waits for the disk.
schedule: 1
name: a merged source restarts twice
seed: 2
cluster: { shards: 1, flare: { split-size: 64KiB } }
workload:
  clients: 2
  keys: 4
  operations: 400
  think-time: 150ms
  mix: [put]
  until: { mark: driver.source-destroyed, occurrence: 3 }
timeline:
  - { at: 2s, region: { action: split, tries: 40 } }
  - { on: { mark: region.split, occurrence: 1 }, region: { action: merge, tries: 40 } }
  - { on: { mark: region.merged, occurrence: 1 }, for: 1s, stall-disk: { node: trigger } }
  - { on: { mark: region.merged, occurrence: 1 }, throw: { node: trigger, actor: region } }
  - {
      on: { mark: region.merged, occurrence: 1 },
      after: 700ms,
      throw: { node: trigger, actor: region },
    }
  - { on: { mark: driver.source-destroyed, occurrence: 1 }, region: { action: split, tries: 40 } }
  - { on: { mark: region.split, occurrence: 4 }, region: { action: merge, tries: 40 } }
  - { on: { mark: region.merged, occurrence: 4 }, for: 1s, stall-disk: { node: trigger } }
  - { on: { mark: region.merged, occurrence: 4 }, throw: { node: trigger, actor: region } }
  - {
      on: { mark: region.merged, occurrence: 4 },
      after: 700ms,
      throw: { node: trigger, actor: region },
    }
  - { on: { mark: driver.source-destroyed, occurrence: 2 }, region: { action: split, tries: 40 } }
  - { on: { mark: region.split, occurrence: 7 }, region: { action: merge, tries: 40 } }
  - { on: { mark: region.merged, occurrence: 7 }, for: 1s, stall-disk: { node: trigger } }
  - { on: { mark: region.merged, occurrence: 7 }, throw: { node: trigger, actor: region } }
  - {
      on: { mark: region.merged, occurrence: 7 },
      after: 700ms,
      throw: { node: trigger, actor: region },
    }
expect: { marks: [region.merged, driver.source-destroyed] }
