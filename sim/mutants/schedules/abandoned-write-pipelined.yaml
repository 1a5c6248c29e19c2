# Requests are delayed beyond short timeouts, so they arrive among the later writes of their clients.
schedule: 1
name: abandoned-write-pipelined
seed: 3
cluster: { flare: { split-size: 1MiB } }
workload: { clients: 8, keys: 2, in-flight: 4, duration: 4s, think-time: 5ms, mix: [put, put, put, put, put, put, put, put, put, reconnect] }
timeline:
  - { at: 1s, for: 3s, slow-disk: { node: all, sync: 5ms..20ms } }
  - { at: 1s, for: 3s, delay-calls: { share: 20%, by: 60ms..80ms } }
