"""Partitions `kv dev` over HTTP. The arguments are the URLs of n1, n2 and n3."""

import json
import sys
import urllib.error
import urllib.request
from typing import Any

N1, N2, N3 = sys.argv[1:]
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def send(method: str, url: str, body: bytes | None = None) -> tuple[int, bytes]:
    try:
        with OPENER.open(urllib.request.Request(url, body, method=method), timeout=60) as response:
            return response.status, response.read()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read()


def network(**change: object) -> Any:
    status, body = send("POST", f"{N2}/v1/dev-network", json.dumps(change).encode())
    assert status == 200, body
    return json.loads(body)


def put(node: str, value: bytes, query: str = "timeout=30000") -> int:
    return send("PUT", f"{node}/v1/kv/default/k?{query}", value)[0]


def get(node: str, query: str) -> bytes:
    return send("GET", f"{node}/v1/kv/default/k?{query}&timeout=30000")[1]


assert put(N1, b"old", "w=3&timeout=30000") == 204

assert len(network(action="partition", groups=[["n1"], ["n2", "n3"]])["cuts"]) == 4
assert put(N1, b"minority", "timeout=500") in (503, 504)
assert put(N2, b"new") == 204
assert get(N1, "r=1") == b"old"

assert network(action="heal") == {"cuts": [], "repair": True}
# A heal waits 3 s for the nodes to reconnect. A starved machine may need several.
for _ in range(20):
    if get(N1, "r=3") == b"new":
        break
    network(action="heal")
else:
    raise AssertionError("n1 does not return the majority's write")
print("passed")
