# yaml-language-server: $schema=schedule.schema.json
# Requests are late for longer than locks and deadlines last, while regions split and lose their leaders.
# Coordinators must give up, and others must roll their transactions back.
schedule: 1
name: transactions time out
seed: 1
cluster: { flare: { split-size: 3KiB, keep-versions: 2s } }
workload:
  clients: 24
  keys: 6
  duration: 14s
  think-time: 300ms
  mix: [transfer, append, scan, get, put]
  late: { share: 15%, by: 500ms..6s }
  background: [feeds]
timeline:
  - { at: 3s, every: 2s, until: 12s, region: { action: split } }
  - { at: 5s, for: 7s, stall-disk: { node: all } }
expect: { all-steps: false }
