schedule: 1
name: calls-query-passes-unrecorded
seed: 22
cluster: { user-threads: 2, flare: { split-size: 64MiB } }
clocks:
  n1: { skew: -1.819s, drift: 77ppm }
  n2: { skew: -1.28s, drift: 229ppm }
  n3: { skew: 93ms, drift: -256ppm }
workload: { clients: 4, actors: true, custom: true, calls: true, faults: [ lose-calls, pause-clients, delay-effects, lose-results, reconnect-subscribers, evict-actors ], only: [ c2.8@26522661, c3.6@18400000, c3.7@18706827, c3.8@22400000, lose-calls:d355febe, lose-calls:45b83db6, lose-calls:78260d95, lose-calls:7e18ae3e, lose-calls:854526b, lose-calls:8d75bc24, lose-calls:c05f24a, lose-calls:6fe93267, lose-calls:ee92ca77, lose-calls:dbe4f402, lose-calls:962eddee, lose-calls:419666d7, lose-calls:d21d41bf ], operations: 40, think-time: 400ms }
timeline:
  - { on: { mark: workload.started }, after: 72ms, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 199ms, crash-shard: { node: region-leader, point: durable } }
  - { on: { mark: workload.started }, after: 733ms, for: 5.652389s, pause: { node: n2 } }
  - { on: { mark: workload.started }, after: 970ms, for: 3.292435s, degrade-network: { latency: 1.277ms..188.509ms } }
  - { on: { mark: workload.started }, after: 1.785261s, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 2.042492s, region: { action: split, tries: 3 } }
  - { on: { mark: workload.started }, after: 2.044568s, region: { action: split, tries: 3 } }
  - { on: { mark: workload.started }, after: 2.257s, stop: { node: n3, restart: 104.386ms } }
  - { on: { mark: workload.started }, after: 2.315s, crash: { node: region-leader, point: durable, restart: 339.592ms } }
  - { on: { mark: workload.started }, after: 2.388s, stop: { node: leader, restart: 3.597957s } }
  - { on: { mark: workload.started }, after: 2.880228s, region: { action: split, tries: 3 } }
  - { on: { mark: workload.started }, after: 3.341026s, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 3.601952s, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 3.89605s, crash-shard: { node: region-leader, point: queued } }
  - { on: { mark: workload.started }, after: 3.94912s, region: { action: split, tries: 3 } }
  - { on: { mark: workload.started }, after: 4.169245s, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 4.221s, for: 4.851347s, slow-disk: { node: n3, sync: 7.711ms..435.131ms } }
  - { on: { mark: workload.started }, after: 4.791s, crash-shard: { node: region-leader, shard: 2, point: queued } }
  - { on: { mark: workload.started }, after: 4.828s, region: { action: transfer, tries: 3 } }
  - { on: { mark: workload.started }, after: 4.914536s, crash-shard: { node: region-leader, shard: 2, point: queued } }
  - { on: { mark: workload.started }, after: 5.186s, for: 3.917107s, degrade-network: { latency: 1.865ms..58.461ms } }
  - { on: { mark: workload.started }, after: 5.742s, crash: { node: n2, point: queued, restart: 210.459ms } }
expect: { all-steps: false }
