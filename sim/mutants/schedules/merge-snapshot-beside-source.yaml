# A store dies with a sealed source. When it returns, the target has absorbed the source and compacted
# its log, so the store gets a snapshot that overlaps the source.
schedule: 1
name: a snapshot of the target meets the source
seed: 1
cluster: { compact-entries: 10, keep-entries: 0, flare: { split-size: 64KiB } }
workload: { clients: 3, keys: 4, operations: 4000, until: { mark: driver.source-destroyed }, think-time: 150ms, mix: [put] }
timeline:
  - { at: 2s, region: { action: split, tries: 40 } }
  - { on: { mark: region.split }, region: { action: merge, tries: 40 } }
  - { on: { mark: region.commit-merge }, crash: { node: follower, restart: 6s } }
