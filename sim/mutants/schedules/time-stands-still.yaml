# All wall clocks are a day ahead for long enough that cluster time follows them.
schedule: 1
name: wall clocks are corrected
seed: 2
cluster: { flare: { split-size: 64KiB } }
workload: { clients: 1, keys: 2, duration: 10s, think-time: 300ms, mix: [timestamps] }
timeline:
  - { at: 3s, for: 6s, clock: { node: all, jump: 24h } }
