# yaml-language-server: $schema=schedule.schema.json
# All initial members of a FlareDB cluster are replaced. The whole cluster loses power on the way.
schedule: 1
name: no initial member is left
seed: 1
cluster: { nodes: 3, joining-nodes: 3, flare: { split-size: 8KiB } }
workload: { clients: 3, keys: 4, operations: 300, think-time: 200ms }
timeline:
  - { at: 6s, replace: { node: n1, by: n4 } }
  - { at: 9s, replace: { node: n2, by: n5 } }
  - { at: 12s, replace: { node: n3, by: n6 } }
  - { on: { mark: roster.leaving }, after: 200ms, crash: { node: all, restart: 500ms } }
  - { on: { mark: roster.removed }, crash: { node: trigger, restart: 500ms } }
expect: { marks: [roster.replacing, roster.removed, driver.moved] }
