schedule: 1
name: forwarded-read-before-commit
seed: 27
cluster: { joining-nodes: 1, shards: 2, fidelity: adversarial }
clocks:
  n1: { skew: -341ms, drift: -142ppm }
  n2: { skew: 216ms, drift: 289ppm }
  n3: { skew: 104ms, drift: 199ppm }
  n4: { skew: 1.149s, drift: -389ppm }
workload: { clients: 8, keys: 5, think-time: 96ms, etcd-auth: true }
timeline:
  - { at: 0us, for: 24s, slow-reads: { node: all, share: 2%, by: 100ms..2s } }
  - { on: { mark: raft.joint-entered }, for: 3.475867s, partition: { groups: [ [ trigger, n4 ], rest ] } }
  - { on: { mark: membership.announce }, after: 617us, crash: { node: trigger, point: durable, restart: 241.07ms } }
  - { on: { mark: kv.entry-paused, occurrence: 20 }, after: 818us, throw: { node: random, point: in-flight } }
  - { on: { mark: raft.conflict-truncated, occurrence: 2 }, after: 1.386ms, crash: { node: trigger, point: durable, restart: 341.344ms } }
  - { on: { mark: raft.elected, occurrence: 3 }, after: 1.631ms, for: 1.885029s, partition: { from: trigger, to: rest, direction: one-way } }
  - { on: { mark: raft.change-proposed, occurrence: 6 }, after: 2.958ms, for: 2.972665s, partition: { from: random, to: rest, direction: one-way } }
  - { on: { mark: membership.remove, occurrence: 2 }, after: 55.12ms, crash: { node: leader, point: in-flight, restart: 177.139ms } }
  - { on: { mark: raft.leader-deposed, occurrence: 3 }, after: 585.812ms, call: { client: reader3, node: trigger, get: { key: k0 } } }
  - { on: { mark: raft.leader-deposed, occurrence: 2 }, after: 680.644ms, call: { client: reader2, node: trigger, get: { key: k0 } } }
  - { on: { mark: raft.leader-deposed }, after: 807.187ms, call: { client: reader1, node: trigger, get: { key: k0 } } }
  - { on: { mark: raft.leader-deposed, occurrence: 4 }, after: 955.409ms, call: { client: reader4, node: trigger, get: { key: k0 } } }
  - { at: 1.005357s, crash-shard: { node: n2, shard: 0, point: durable } }
  - { at: 1.912265s, join: { node: n4, role: learner } }
  - { at: 3.959704s, for: 3.456843s, pause: { node: leader } }
  - { at: 3.959704s, for: 5.456843s, partition: { from: leader, to: rest } }
  - { at: 4.777367s, remove: { node: n4, stop: true } }
  - { at: 4.820033s, replace: { node: n4, dead: true } }
  - { at: 4.914504s, invalid-change: { change: promote-store } }
  - { at: 9.530792s, stop: { node: n4, restart: 193.247ms } }
  - { at: 11.854209s, for: 4s, slow-disk: { node: all, sync: 60ms..100ms } }
  - { at: 11.854209s, call: { client: last-writer, put: { key: hidden, value: written } } }
  - { at: 11.884209s, for: 4s, partition: { from: leader, to: rest, direction: one-way } }
  - { at: 12.354209s, call: { client: reader-at-n1, node: n1, get: { key: hidden } } }
  - { at: 12.354209s, call: { client: reader-at-n2, node: n2, get: { key: hidden } } }
  - { at: 12.354209s, call: { client: reader-at-n3, node: n3, get: { key: hidden } } }
  - { at: 22.39563s, transfer: { node: n3 } }
  - { at: 24.883924s, stop: { node: n2, restart: 322.031ms } }
expect: { all-steps: false }
