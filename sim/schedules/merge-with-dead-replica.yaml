# yaml-language-server: $schema=schedule.schema.json
# A merge is requested just after a node has died. It must not block the removal of that node.
schedule: 1
name: a merge waits for a dead replica
seed: 1
cluster: { nodes: 3, flare: { split-size: 64KiB } }
workload: { clients: 1, keys: 2, operations: 40, think-time: 300ms, mix: [get] }
timeline:
  - { at: 5s, region: { action: split, tries: 20 } }
  - { at: 9s, remove: { node: n3, dead: true } }
  - { at: 9001ms, region: { action: merge, tries: 20 } }
expect: { marks: [member.lost, driver.merge-cancelled, roster.removed] }
