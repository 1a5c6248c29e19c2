"""Uses python3-etcd3gw against the server at the given port, and prints what it observes."""

import sys

import etcd3gw
from etcd3gw.exceptions import Etcd3Exception

# The library's default, /v3alpha/, ended with etcd 3.3.
client = etcd3gw.Etcd3Client(host="127.0.0.1", port=int(sys.argv[1]), api_path="/v3/")

print("status", "version" in client.status(), len(client.members()))
print("put", client.put("gw/a", "1"), client.create("gw/b", "2"), client.create("gw/b", "3"))
print("get", client.get("gw/a"), client.get("gw/missing"))
print("replace", client.replace("gw/a", "1", "4"), client.replace("gw/a", "1", "5"))
print("sorted", [value for value, _ in client.get_prefix("gw/", sort_order="descend")])

events, cancel = client.watch_prefix("gw/")
lease = client.lease(ttl=600)
client.put("gw/leased", "x" * 1000, lease=lease)
print("lease", lease.refresh(), 0 < lease.ttl() <= 600, lease.keys(), lease.revoke())
for _ in range(2):
    event = next(events)
    print("event", event.get("type"), event["kv"]["key"], len(event["kv"].get("value", "")))
cancel()

with client.lock("gw") as lock:
    print("lock", lock.is_acquired(), client.lock("gw").acquire(), lock.refresh())
print("unlocked", lock.is_acquired())

try:
    client.put("gw/leased", "x", lease=lease)
except Etcd3Exception as error:
    print("error", "requested lease not found" in error.detail_text)
print("delete", client.delete("gw/a"), client.delete("gw/a"), client.delete_prefix("gw/"))
