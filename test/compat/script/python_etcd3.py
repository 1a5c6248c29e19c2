"""Uses python3-etcd3. Arguments: HOST PORT [USER PASSWORD]. Exits with 0 if every result is right."""

import hashlib
import io
import os
import sys

import etcd3
import grpc


def keys(client):
    client.put("py/a", "1")
    assert client.put_if_not_exists("py/b", "2")
    assert not client.put_if_not_exists("py/b", "3")
    assert client.replace("py/a", "1", "10")
    values = client.get_prefix("py/", sort_order="descend")
    assert [value for value, _ in values] == [b"2", b"10"]
    ops = client.transactions
    succeeded, responses = client.transaction(
        compare=[ops.version("py/a") == 1], success=[], failure=[ops.get("py/a")]
    )
    assert not succeeded and responses[0][0][0] == b"10"
    assert client.delete_prefix("py/").deleted == 2


def watch(client):
    events, cancel = client.watch_prefix("py/")
    client.put("py/w", "1")
    client.delete("py/w")
    assert next(events).value == b"1"
    assert isinstance(next(events), etcd3.events.DeleteEvent)
    cancel()


def lease(client):
    held = client.lease(60)
    client.put("py/leased", "1", lease=held)
    assert held.refresh()[0].TTL == 60
    assert list(held.keys) == [b"py/leased"]
    held.revoke()
    assert client.get("py/leased") == (None, None)


def lock(client):
    # The client cannot wait for a lock with Debian's version of tenacity, even on etcd.
    with client.lock("resource") as held:
        assert held.is_acquired()
        assert not client.lock("resource").is_acquired()
        held.refresh()
    assert not held.is_acquired()


def maintenance(client):
    assert client.status().leader.name == "n1"
    client.compact(client.put("py/c", "1").header.revision, physical=True)
    client.defragment()
    assert isinstance(client.hash(), int)
    member = client.status().leader.id
    assert len(client.create_alarm(member)) == 1
    assert [alarm.member_id for alarm in client.list_alarms()] == [member]
    client.disarm_alarm(member)
    assert list(client.list_alarms()) == []
    client.delete("py/c")

    file = io.BytesIO()
    client.snapshot(file)
    data = file.getvalue()
    assert len(data) % 512 == 32 and hashlib.sha256(data[:-32]).digest() == data[-32:]


def denied(client):
    try:
        client.put("other", "1")
    except grpc.RpcError as error:
        assert error.code() == grpc.StatusCode.PERMISSION_DENIED
    else:
        raise AssertionError("the put was allowed")


host, port, *login = sys.argv[1:]
with etcd3.client(host, int(port), **dict(zip(["user", "password"], login))) as connection:
    # gRPC refuses call credentials without TLS. The client also sends the token as metadata.
    connection.call_credentials = connection.watcher._credentials = None
    for check in [keys, watch, lease] + ([denied] if login else [lock, maintenance]):
        check(connection)
        print(check.__name__, "ok", flush=True)
    # Closing makes the client's watch thread print an error, which can abort the exiting interpreter.
    os._exit(0)
