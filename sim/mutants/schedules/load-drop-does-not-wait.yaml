schedule: 1
name: load-drop-does-not-wait
seed: 2
cluster: { config: ../../health/clusters/leader-zone }
workload: { duration: 8s, loaders: 4 }
timeline:
  - { at: 0s, for: 600s, slow-compaction: { node: all, rate: 32KiB } }
expect:
  all-steps: false
