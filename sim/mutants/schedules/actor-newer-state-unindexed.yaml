# Most seeds deploy version 2 within 10 s. Only n1 restarts and gets it, and then leaders keep moving.
schedule: 1
name: a region moves between the code of two indexes
seed: 1
cluster: { flare: { split-size: 64MiB } }
workload: { actors: true, clients: 2, duration: 15s, think-time: 300ms }
timeline:
  - { at: 10s, stop: { node: n1, restart: 100ms } }
  - { at: 11s, every: 300ms, until: 15s, region: { action: transfer } }
