# yaml-language-server: $schema=schedule.schema.json
# n5 is cut off while n3 is removed, and n3 shows it a forged roster. It restarts with the forgery, and
# then meets the others.
schedule: 1
name: a member misses a removal
seed: 1
cluster: { nodes: 5 }
workload: { clients: 2, watchers: 0, keys: 2, operations: 60, think-time: 300ms }
timeline:
  - { at: 2s, remove: { node: n3 } }
  - { on: { mark: roster.leaving }, for: 8s, partition: { from: n5, to: rest } }
  - { on: { mark: member.deceived }, crash: { node: n5, restart: 500ms } }
expect:
  marks: [member.deceived, roster.forgery-dropped]
