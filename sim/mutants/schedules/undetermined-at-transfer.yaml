# The leader moves again and again, while clients write without a pause.
schedule: 1
name: undetermined-at-transfer
seed: 31
cluster: { flare: { split-size: 1MiB } }
workload: { clients: 8, keys: 18, duration: 2s, think-time: 2ms, mix: [put] }
timeline:
  - { at: 1s, every: 100ms, until: 1900ms, region: { action: transfer } }
expect: { all-steps: false }
