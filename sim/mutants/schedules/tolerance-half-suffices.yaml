schedule: 1
name: tolerance-half-suffices
seed: 2
cluster: { nodes: 4, joining-nodes: 2, fidelity: adversarial, compact-entries: 20, flare: { split-size: 8KiB, timestamp-window: 300ms, replicas: 3, locations: [c/2, d/2, c/1, a/2, a/1, c/2], leader-zone: a } }
clocks:
  n1: { skew: 1.816s, drift: 234ppm }
  n2: { skew: -41ms, drift: -72ppm }
  n3: { skew: 432ms, drift: -381ppm }
  n4: { skew: 316ms, drift: 485ppm }
  n5: { skew: -1.667s, drift: 248ppm }
  n6: { skew: -1.517s, drift: 141ppm }
workload: { watchers: 0, keys: 6, operations: 300, think-time: 480ms, background: [backups] }
timeline:
  - { on: { mark: roster.active }, after: 1.281ms, for: 1.588775s, partition: { from: leader, to: rest, direction: one-way } }
  - { on: { mark: membership.demote }, after: 1.439ms, crash: { node: trigger, point: in-flight, restart: 196.637ms } }
  - { on: { mark: membership.promote, occurrence: 2 }, after: 2.706ms, crash: { node: all, point: in-flight, restart: 124.695ms } }
  - { at: 6.580715s, crash: { node: leader, restart: 182.662ms } }
  - { at: 6.693232s, crash: { node: leader, point: queued, restart: 112.513ms } }
  - { at: 7.560305s, crash: { node: leader, restart: 205.773ms } }
  - { at: 7.566943s, remove: { node: n3 } }
  - { at: 7.628517s, join: { node: n5 } }
  - { at: 7.633017s, crash: { node: n3, restart: 201.071ms } }
  - { at: 7.655441s, replace: { node: leader, by: n6, dead: true } }
  - { at: 10.234489s, disconnect: { from: n2, to: n6 } }
  - { at: 10.331683s, invalid-change: { change: join-taken-name } }
  - { at: 14.626575s, throw: { node: n4 } }
  - { at: 15.016699s, disconnect: { from: leader, to: n1 } }
  - { at: 15.207551s, disconnect: { from: leader, to: n6 } }
  - { at: 16.076017s, throw: { node: n5, actor: watch-hub, point: in-flight } }
  - { at: 16.205829s, crash: { node: leader, restart: 105.972ms } }
  - { at: 17.306926s, disconnect: { from: leader, to: n4 } }
  - { at: 20.005599s, crash: { node: n3, point: queued, restart: 255.113ms } }
  - { at: 21.208733s, for: 3.732526s, pause: { node: leader } }
  - { at: 21.208733s, for: 5.732526s, partition: { from: leader, to: rest } }
  - { at: 23.510202s, crash: { node: n1, point: durable, restart: 137.485ms } }
  - { at: 24.544057s, disconnect: { from: leader, to: n3 } }
  - { at: 25.349376s, disconnect: { from: n5, to: n3 } }
  - { at: 26.192839s, throw: { node: n4, actor: watch-server, point: queued } }
  - { at: 26.677593s, throw: { node: n1 } }
  - { at: 26.871853s, disconnect: { from: n1, to: n3 } }
  - { at: 28.593889s, throw: { node: leader, actor: watch-server, point: durable } }
expect: { all-steps: false }
