# A store dies with a sealed source. When it returns, the target has absorbed the source and compacted
# its log, so the store gets a snapshot that overlaps the source. It must drop the source's locks.
schedule: 1
name: a snapshot of the target meets the source
seed: 1
cluster: { compact-entries: 10, keep-entries: 0, flare: { split-size: 64KiB } }
workload:
  clients: 12
  keys: 24
  duration: 9s
  think-time: 100ms
  mix: [transfer]
  late: { share: 30%, by: 300ms..900ms }
timeline:
  - { at: 2s, region: { action: split, tries: 40 } }
  - { on: { mark: region.split }, after: 2s, region: { action: merge, tries: 40 } }
  - { on: { mark: region.commit-merge }, crash: { node: follower, restart: 5s } }
