schedule: 1
name: retry-hides-lost-reply
seed: 1
cluster: { flare: { split-size: 64KiB } }
workload: { clients: 12, watchers: 0, keys: 12, operations: 243, duration: 12s, think-time: 400ms, mix: [ put ], late: { share: 0%, by: 0us } }
timeline:
  - { at: 3s, for: 600ms, stall-disk: { node: all } }
  - { at: 3.5s, for: 7s, partition: { groups: [ n1, n2, n3 ] } }
expect: { all-steps: false }
