schedule: 1
name: sealed-but-not-compared
seed: 6
cluster: { nodes: 4, flare: { split-size: 64KiB, keep-tombstones: 1h } }
workload: { clients: 1, watchers: 0, keys: 2, operations: 5, mix: [put, get, delete, eventual-write, eventual-write, eventual-read], background: [eventual, modes] }
timeline:
  - { at: 3s, transfer: { node: n3 } }
  - { on: { mark: region.mode-switch, occurrence: 6 }, after: 200ms, for: 10s, partition: { groups: [[trigger, n3], [n3, rest]] } }
expect: { all-steps: false }
