"""Uses python3-etcd3 on the two nodes whose ports are the arguments."""

import os
import sys

import etcd3

one, other = (etcd3.client("127.0.0.1", int(port)) for port in sys.argv[1:])

first = one.put("py/a", "1").header.revision
assert other.put("py/a", b"\xff\0", prev_kv=True).prev_kv.value == b"1"
value, item = one.get("py/a")
assert (value, item.version, item.create_revision) == (b"\xff\0", 2, first)
assert one.get("py/missing") == (None, None)

assert [other.put_if_not_exists("py/b", "1") for _ in range(2)] == [True, False]
assert [one.replace("py/b", "1", "2") for _ in range(2)] == [True, False]
assert [item.key for _, item in other.get_prefix("py/", sort_order="descend")] == [b"py/b", b"py/a"]
assert len(list(one.get_all())) == 2

t = one.transactions
succeeded, responses = one.transaction(
    compare=[t.version("py/b") > 1, t.mod("py/a") < 2**62, t.value("py/b") != "1"],
    success=[t.get("py/b"), t.txn([t.create("py/c") == 0], [t.put("py/c", "nested")], [])],
    failure=[],
)
assert succeeded and responses[0][0][0] == b"2"
assert other.get("py/c")[0] == b"nested"

events, cancel = other.watch("py/b", start_revision=first, prev_kv=True)
lease = one.lease(3600, lease_id=2**63 - 1)
one.put("py/b", "3", lease=lease)
assert [response.TTL for response in lease.refresh()] == [3600]
assert (lease.granted_ttl, list(lease.keys)) == (3600, [b"py/b"])
assert other.get("py/b")[1].lease_id == 2**63 - 1
lease.revoke()
assert lease.remaining_ttl == -1
assert [(type(e).__name__, e.value, e.prev_value) for e, _ in zip(events, range(3))] == [
    ("PutEvent", b"1", b""),
    ("PutEvent", b"2", b"1"),
    ("PutEvent", b"3", b"2"),
]
cancel()

with one.lock("job", ttl=3600) as lock:
    assert lock.is_acquired() and other.get("/locks/job")[0] == lock.uuid
assert other.get("/locks/job") == (None, None)

deleted = other.delete_prefix("py/")
assert deleted.deleted == 2
one.compact(deleted.header.revision)
one.get("py/a")  # The node has applied the compaction afterwards.
try:
    next(one.watch("py/a", start_revision=first)[0])
    raise AssertionError("a compacted revision was watched")
except etcd3.exceptions.RevisionCompactedError as error:
    assert error.compacted_revision == deleted.header.revision

assert sorted(member.name for member in one.members) == ["n1", "n2", "n3"]
assert list(one.list_alarms()) == []
print(one.status().leader.name, flush=True)
os._exit(0)  # The threads of the watches would report that their channels were closed.
