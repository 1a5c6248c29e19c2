# The disk stalls with CommitMerge in the target's log, until the seal has timed out. Only the target
# can then decide the merge, so the driver must not roll the source back.
schedule: 1
name: a merge times out while it commits
seed: 1
cluster: { nodes: 1, flare: { split-size: 64KiB } }
workload:
  clients: 1
  keys: 4
  until: { mark: driver.source-destroyed }
  think-time: 300ms
  mix: [put]
timeline:
  - { at: 2s, region: { action: split, tries: 40 } }
  - { on: { mark: region.split }, region: { action: merge, tries: 40 } }
  # The driver takes no step until it has stored that the source is sealed. Let it do so first.
  - { on: { mark: region.sealed }, for: 500ms, stall-disk: { node: all } }
  - { on: { mark: region.commit-merge }, for: 11s, stall-disk: { node: all } }
