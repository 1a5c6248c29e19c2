# Most seeds deploy version 2 within 10 s, and only n1 gets it. The slow disks prolong each rebuild.
schedule: 1
name: a region moves between the code of two indexes
seed: 5
cluster: { flare: { split-size: 64MiB } }
workload: { actors: true, clients: 4, duration: 17s, think-time: 1s }
timeline:
  - { at: 10s, stop: { node: n1, restart: 100ms } }
  - { at: 11s, for: 6s, slow-disk: { node: all, sync: 100ms } }
  - { at: 11s, every: 1s, until: 17s, region: { action: transfer } }
