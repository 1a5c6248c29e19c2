schedule: 1
name: placement-region-leader-strays
seed: 1
cluster: { nodes: 5, joining-nodes: 2, keep-entries: 0, flare: { split-size: 3KiB, keep-versions: 15s, timestamp-window: 300ms, replicas: auto, locations: [b/2, a/1, b/1, b/2, a/1, b/2, c/1], leader-zone: a } }
clocks:
  n1: { skew: 719ms, drift: 260ppm }
  n2: { skew: 1.602s, drift: -415ppm }
  n3: { skew: 812ms, drift: 425ppm }
  n4: { skew: -115ms, drift: -198ppm }
  n5: { skew: 1.908s, drift: -357ppm }
  n6: { skew: 574ms, drift: -18ppm }
workload: { clients: 8, watchers: 0, keys: 6, operations: 300, think-time: 640ms }
timeline:
  - { on: { mark: raft.joint-entered }, for: 4.360896s, partition: { groups: [[trigger, n6, n7], rest] } }
  - { on: { mark: roster.joining }, after: 240us, crash: { node: trigger, point: durable, restart: 101.778ms } }
  - { on: { mark: membership.drain, occurrence: 2 }, after: 2.03ms, for: 3.82907s, partition: { from: trigger, to: rest, direction: one-way } }
  - { on: { mark: roster.active }, after: 2.193ms, for: 4.979644s, partition: { from: trigger, to: rest, direction: one-way } }
  - { on: { mark: membership.remove, occurrence: 2 }, after: 3.391ms, crash: { node: all, point: durable, restart: 115.375ms } }
  - { on: { mark: roster.leaving }, after: 5.955ms, crash: { node: all, point: queued, restart: 166.56ms } }
  - { on: { mark: membership.transfer, occurrence: 2 }, after: 11.124ms, for: 3.484611s, partition: { from: leader, to: rest } }
  - { on: { mark: roster.added, occurrence: 2 }, after: 39.609ms, throw: { node: random, actor: membership, point: queued } }
  - { at: 6.246736s, remove: { node: leader, stop: true } }
  - { at: 6.65678s, replace: { node: n3, by: n6 } }
  - { at: 6.693795s, join: { node: n7, role: learner } }
  - { at: 6.772083s, promote: { node: n7 } }
  - { at: 6.783959s, invalid-change: { change: join-taken-name } }
  - { at: 6.802021s, for: 3.795293s, misconfigure: { node: n6, mistake: edited-members } }
  - { at: 8.063326s, for: 5.734633s, slow-disk: { node: n5, sync: 25.332ms..1.959935s } }
  - { at: 9.622206s, for: 5.803388s, degrade-network: { latency: 172us..80.386ms } }
  - { at: 11.950167s, transfer: { node: n2 } }
  - { at: 12.296398s, throw: { node: leader, actor: watch-server, point: durable } }
  - { at: 12.540105s, for: 6.204017s, stall-disk: { node: leader } }
  - { at: 12.655027s, for: 3.998568s, pause: { node: leader } }
  - { at: 12.655027s, for: 5.998568s, partition: { from: leader, to: rest } }
  - { at: 13.455657s, throw: { node: n6, actor: watch-hub, point: durable } }
  - { at: 15.366301s, for: 4.862673s, flap: { from: n4, to: rest, up: 483.319ms, down: 485.411ms } }
  - { at: 16.868152s, throw: { node: n5, actor: watch-hub, point: durable } }
  - { at: 17.799472s, for: 4s, slow-disk: { node: all, sync: 10ms..60ms } }
  - { at: 18.903213s, change-shards: { node: n7, shards: 2, restart: 115.018ms } }
  - { at: 19.039618s, throw: { node: leader, actor: region, point: in-flight } }
  - { at: 20.210945s, for: 1.62102s, flap: { from: leader, to: rest, up: 336.17ms, down: 1.217949s } }
  - { at: 21.338726s, throw: { node: leader, actor: region, point: in-flight } }
  - { at: 22.371201s, throw: { node: n1, actor: lease-expirer } }
  - { at: 23.447606s, transfer: { node: n5 } }
  - { at: 24.000257s, throw: { node: n5, actor: watch-server, point: in-flight } }
  - { at: 28.929101s, disconnect: { from: n2, to: n4 } }
  - { at: 29.003764s, throw: { node: leader, actor: lease-expirer, point: durable } }
expect: { all-steps: false }
