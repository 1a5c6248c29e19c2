# yaml-language-server: $schema=../schedule.schema.json
# Cloudflare, 1 January 2017. The leap second made wall clocks go back, a measured duration became
# negative, and the DNS server panicked.
# Source: https://blog.cloudflare.com/how-and-why-the-leap-second-affected-cloudflare-dns/
# Modelled: every wall clock steps back by 1 s, at slightly different moments, under FlareDB, whose
# timestamps come from clocks. They must stay ordered, and clients must notice nothing.
# Not modelled: DNS.
schedule: 1
name: Cloudflare 2017, the leap second
seed: 1
cluster: { flare: { split-size: 64KiB } }
workload:
  clients: 3
  keys: 4
  duration: 13s
  think-time: 100ms
  mix: [put, get, timestamps]
  late: { share: 0%, by: 0s }
timeline:
  - { at: 8s, clock: { node: n1, jump: -1s } }
  - { at: 8020ms, clock: { node: n2, jump: -1s } }
  - { at: 8300ms, clock: { node: n3, jump: -1s } }
expect:
  leader-changes: { max: 0 }
  windows:
    - { from: 7s, to: 13s, success: { min: 100% }, latency: { max: 200ms }, outage: { max: 200ms } }
