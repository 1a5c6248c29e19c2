# Once the namespace is eventual again, one replica can reach only the placement driver, whose node has
# no replica of the region. It accepts writes that the others lack, and returns during the next change,
# when anti-entropy has backed off.
schedule: 1
name: a replica is cut off before a change to strong mode
seed: 1
cluster: { nodes: 4, flare: { split-size: 64KiB, keep-tombstones: 60m } }
workload: { clients: 1, keys: 2, operations: 5, mix: [put, get, delete, eventual-write, eventual-write, eventual-read], background: [eventual, modes] }
timeline:
  - { at: 3s, transfer: { node: n3 } }
  - on: { mark: region.mode-switch, occurrence: 6 }
    after: 200ms
    for: 10s
    partition: { groups: [[trigger, n3], [n3, rest]] }
