# yaml-language-server: $schema=../schedule.schema.json
# Roblox, 28 to 31 October 2021. Among other causes, Consul's log store rewrote megabytes for each
# append, so writes took seconds. Replacing the hardware did not help.
# Source: https://about.roblox.com/newsroom/2022/01/roblox-return-to-service-10-28-10-31-2021
# Modelled: slow log writes on every member, and a restart that cures nothing. The cluster must be
# slow, but neither unavailable nor unstable, and must recover at once.
# Not modelled: BoltDB's free list itself, the contention in Consul's streaming, and overload.
schedule: 1
name: Roblox 2021, every log write is slow
seed: 1
cluster: { nodes: 5 }
workload: { clients: 4, watchers: 1, duration: 22s, think-time: 200ms }
timeline:
  - { at: 4s, for: 14s, slow-disk: { node: all, sync: 150ms..300ms } }
  - { at: 10s, stop: { node: follower, restart: 1s } }
expect:
  leader-changes: { max: 0 }
  windows:
    - {
        from: 4s,
        to: 18s,
        success: { min: 95% },
        latency: { p90: 2s },
        outage: { min: 150ms, max: 3s },
      }
    - { from: 19s, success: { min: 100% }, latency: { p90: 50ms } }
