# yaml-language-server: $schema=schedule.schema.json
# A conditional write that has waited for a lock needs a new timestamp, and the oracle is far away. Splits
# and merges reject the waiting writes, so their timestamps arrive after they have finished.
schedule: 1
name: regions split while writes wait for timestamps
seed: 1
cluster: { flare: { split-size: 64KiB } }
workload:
  clients: 24
  keys: 4
  duration: 8s
  think-time: 2ms
  mix: [transfer, compare-and-set, compare-and-set, compare-and-set]
  late: { share: 0%, by: 0ms }
timeline:
  - { at: 0s, region: { action: split, tries: 10 } }
  - { at: 1s, for: 7s, degrade-network: { latency: 10ms..20ms } }
  - { at: 1s, every: 400ms, until: 8s, region: { action: split } }
  - { at: 1200ms, every: 400ms, until: 8s, region: { action: merge } }
  - { at: 1s, every: 500ms, until: 8s, region: { action: transfer } }
expect: { all-steps: false }
