# Many commits are late, so a scan meets several locks, some of them of half-committed transactions.
schedule: 1
name: scan-passes-first-lock
seed: 4
cluster: { nodes: 1, flare: { split-size: 16KiB } }
workload:
  {
    clients: 24,
    keys: 36,
    duration: 6s,
    think-time: 50ms,
    mix: [transfer, transfer, scan-past],
    late: { share: 30%, by: 200ms..400ms },
  }
timeline:
  - { at: 0s, region: { action: split, tries: 40 } }
