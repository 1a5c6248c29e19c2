# Regions split and merge all the time, so routers divide batches by boundaries that are gone.
schedule: 1
name: batch-result-covers-all-keys
seed: 1
cluster: { flare: { split-size: 64KiB } }
workload: { clients: 4, keys: 10, duration: 12s, think-time: 200ms, mix: [batch, reconnect], background: [regions] }
timeline:
  - { at: 1s, every: 1s, until: 11s, region: { action: split, tries: 3 } }
  - { at: 1500ms, every: 1s, until: 11s, region: { action: merge, tries: 3 } }
expect: { all-steps: false }
