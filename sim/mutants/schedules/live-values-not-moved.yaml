schedule: 1
name: live-values-not-moved
seed: 8
cluster: { nodes: 5, joining-nodes: 1, fidelity: adversarial, compact-entries: 20 }
clocks:
  n1: { skew: 1.816s, drift: 234ppm }
  n2: { skew: -41ms, drift: -72ppm }
  n3: { skew: 432ms, drift: -381ppm }
  n4: { skew: 316ms, drift: 485ppm }
  n5: { skew: -1.667s, drift: 248ppm }
  n6: { skew: -1.517s, drift: 141ppm }
workload: { operations: 686, duration: 15s, think-time: 72ms, backups: true }
timeline:
  - { at: 5.234489s, disconnect: { from: n2, to: n6 } }
  - { at: 5.684184s, invalid-change: { change: join-taken-name } }
  - { at: 10.207551s, disconnect: { from: leader, to: n6 } }
  - { at: 11.076017s, throw: { node: n5, actor: watch-hub, point: in-flight } }
  - { at: 11.205829s, crash: { node: leader, restart: 105.972ms } }
  - { at: 12.306926s, disconnect: { from: leader, to: n4 } }
expect: { all-steps: false }
