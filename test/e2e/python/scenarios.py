"""client.ci.test.ts runs each test_ function in its own process. Its docstring is the title."""

import os
import pickle
import socket
import ssl
import threading
import time
import warnings
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPMessage
from itertools import pairwise
from typing import Any
from unittest.mock import patch

from harness import HANG, URLS, Exchange, Reply, bucket, equal, http, kill_first_node, proxy, raises

from quorate import (
    Client,
    ConditionFailed,
    CounterLimit,
    Entry,
    Folder,
    LockHeld,
    LockLost,
    OutcomeUnknown,
    QuorateError,
    Transaction,
)

app = bucket()


def test_pickle() -> None:
    """can be passed to another process after use"""
    app.put("pickled", "v")
    equal(pickle.loads(pickle.dumps(app)).get("pickled"), app.get("pickled"))


def test_connections() -> None:
    """keeps a connection, but not across a fork, for too long, or after a read-only site"""
    ports: list[int] = []

    def relay(exchange: Exchange) -> None:
        ports.append(exchange.client_address[1])
        reply = exchange.forward()
        if exchange.command == "DELETE":
            body = b'{"code":"bucket-read-only","outcome":"not-applied"}'
            reply = Reply(409, HTTPMessage(), body)
            reply.headers["Content-Length"] = str(len(body))
        exchange.respond(reply, keep_alive=True)

    def reconnects() -> bool:
        equal(kept.get("kept-absent"), None)
        return ports[-1] != ports[-2]

    with proxy(relay) as url, patch.multiple("quorate", _IDLE_MAX=HANG, _AGE_MAX=HANG):
        kept = bucket(url)
        kept.put("kept", "v")
        equal([reconnects(), reconnects()], [False, False])
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", DeprecationWarning)  # A fork beside threads.
            if (child := os.fork()) == 0:
                try:
                    kept.get("kept")
                finally:
                    os._exit(0)
        os.waitpid(child, 0)
        equal([reconnects(), ports[-1]], [True, ports[0]])
        for limit in ("_IDLE_MAX", "_AGE_MAX"):
            with patch(f"quorate.{limit}", -1):
                assert reconnects()
        with raises(QuorateError, "bucket-read-only"):
            kept.delete("kept")
        assert reconnects()


def test_dead_connection() -> None:
    """sends no write on a closed connection, and marks the retry of one that a connection lost"""
    attempts: list[str] = []
    closed = threading.Event()

    def relay(exchange: Exchange) -> None:
        attempts.append(exchange.headers["KV-Attempt"])
        reply = exchange.forward()
        if reply.body == b"2" and attempts[-1] == "1":
            return
        exchange.respond(reply, keep_alive=True)
        if reply.body == b"3":
            exchange.connection.shutdown(socket.SHUT_RDWR)
            closed.set()

    with proxy(relay) as url:
        kept = bucket(url)
        equal([kept.increment("dead") for _ in range(3)], [1, 2, 3])
        closed.wait()
        equal(kept.increment("dead"), 4)
    equal(attempts, ["1", "1", "2", "1", "1"])


def test_threads() -> None:
    """gives each of the threads that share it its own responses"""

    def put_and_get(key: str) -> bool:
        etag = app.put(key, key)
        return app.get(key) == Entry(key.encode(), etag, "text/plain; charset=utf-8")

    with ThreadPoolExecutor(8) as threads:
        assert all(threads.map(put_and_get, [f"thread-{nth}" for nth in range(40)]))


def test_values() -> None:
    """stores and deletes any key, and tells a missing key from a missing bucket"""
    keys: list[str | bytes] = ["a/../b +?%é", b"\xfb\xff"]
    for key, value in zip(keys, [b"", b"\xff" * 2**20], strict=True):
        etag = app.put(key, value, if_absent=True)
        assert app.get(key) == Entry(value, etag, "application/octet-stream")
        with raises(ConditionFailed, "condition-unmet"):
            app.put(key, "other", if_absent=True)
        with raises(ValueError, "if_match is None"):
            app.put(key, "other", if_match=None)  # type: ignore[arg-type]
        app.delete(key, if_match=etag)
        equal(app.get(key), None)
    with raises(TypeError, "name must be a str"):
        Client(URLS).bucket(None)  # type: ignore[arg-type]
    with raises(QuorateError, "bucket-not-found"):
        Client(URLS, timeout=HANG).bucket("missing").get("a")


def test_silent_dns() -> None:
    """uses a host's previous addresses while DNS is silent, and names DNS if it has none"""
    client = Client(URLS[0], timeout=HANG)
    known = client.bucket("app")
    known.put("dns", "v")
    with patch("socket.getaddrinfo", side_effect=lambda *_, **__: threading.Event().wait()):
        for _ in range(3):
            client.close()
            assert known.get("dns") is not None
        try:
            Client(URLS[0], timeout=0.2).bucket("app").get("dns")
        except QuorateError as error:
            assert "DNS look-up" in str(error)
        else:
            raise AssertionError("no error")


def test_credentials_in_endpoint() -> None:
    """refuses an endpoint with a password, and does not quote it"""
    for password in ("s3cret", "s3cret,x", "s3cret/@#", "[s3cret]"):
        for url in (f"http://shop:{password}@a:1", f"shop:{password}@a:1"):
            try:
                Client(url)
            except ValueError as error:
                assert "token=" in str(error)
                assert "s3cret" not in str(error)
            else:
                raise AssertionError(url)


def test_mutable_buffers() -> None:
    """copies a bytearray or a memoryview, so that a retry sends the same value"""
    for view in (bytearray(b"a"), memoryview(bytearray(b"a"))):

        def overwrite(_: Exchange, view: bytearray | memoryview = view) -> None:
            view[0] = ord("z")

        with proxy(overwrite) as lossy:
            bucket(lossy, *URLS).put("buffer", view)
        entry = app.get("buffer")
        equal(entry and entry.value, b"a")


def test_keys() -> None:
    """lists keys and folders in one order, and follows the cursor"""
    keys: list[str | bytes] = ["ls +/a", "ls +/b/1", "ls +/b/2", "ls +/c", b"ls +/\xff/1"]
    for key in keys:
        app.put(key, "v")
    equal(list(app.keys("ls +/")), keys)
    folded = ["ls +/a", Folder("ls +/b/"), "ls +/c", Folder(b"ls +/\xff/")]
    equal(list(app.keys("ls +/", delimiter="/")), folded)

    def shorten(exchange: Exchange) -> None:
        exchange.path += "&limit=1"
        exchange.respond(exchange.forward())

    with proxy(shorten) as paging:
        equal(list(bucket(paging).keys("ls +/", delimiter="/")), folded)


def test_put_lease() -> None:
    """asks for a lease only if told to"""
    app.put("leased", "a", if_absent=True, ttl=10, lease=True)
    with raises(QuorateError, "parameter-invalid"):
        app.put("leased", "b", ttl=10, lease=True)
    app.put("leased", "b", ttl=10)


def test_lost_response() -> None:
    """applies an increment and a conditional write once if their responses are lost"""
    with proxy(Exchange.forward) as lossy:
        equal(bucket(lossy, *URLS).increment("once"), 1)
        bucket(lossy, *URLS).put("created", "a", if_absent=True)
    equal(app.increment("once"), 2)
    with raises(CounterLimit, "counter-limit"):
        app.increment("once", maximum=2)


def test_unknown_outcome() -> None:
    """reports an unknown outcome if a retry is rejected, and resolves it by write id"""
    rejection = http("GET", "/v1/kv/missing/a")
    with (
        proxy(Exchange.forward) as lossy,
        proxy(lambda exchange: exchange.respond(rejection)) as rejecting,
        raises(OutcomeUnknown, "bucket-not-found") as raised,
    ):
        bucket(lossy, rejecting).increment("unknown")
    equal(app.increment("unknown", write_id=raised.exception.write_id), 1)
    with proxy(Exchange.forward) as lossy, raises(OutcomeUnknown, "condition-unmet"):
        bucket(lossy, *URLS).put("unknown", "a", if_absent=True)


def test_transaction() -> None:
    """commits all of a transaction or nothing, and reads its keys atomically"""
    client = Client(URLS, timeout=HANG)
    app.put("cart", "book")
    etag = client.transaction().put(app, b"\xff", b"\xfe").increment(app, "stock", 2).commit()
    assert etag
    order = client.transaction().check(app, b"\xff", etag).delete(app, "cart")
    with raises(CounterLimit, "counter-limit") as raised:
        order.increment(app, "stock", -3, minimum=0).commit()
    equal(raised.exception.problem["index"], 2)
    equal(raised.exception.problem["key"], "stock")
    assert "stock" not in f"{raised.exception} {raised.exception!r}"
    with raises(ConditionFailed, "condition-unmet"):
        client.transaction().check(app, "cart", None).commit()
    equal(client.transaction().check(app, "none", None).commit(), None)
    equal(
        client.get_atomically((app, b"\xff"), (app, "none"), (app, "cart")),
        [Entry(b"\xfe", etag, "application/octet-stream"), None, app.get("cart")],
    )


def test_keep_ttl() -> None:
    """keeps a key's expiry with keep_ttl"""

    def expiry() -> str | None:
        return http("GET", "/v1/kv/app/code").headers["KV-Expires-At"]

    etag, first = app.put("code", "1", ttl=600), expiry()
    assert first
    app.put("code", "2", if_match=etag, keep_ttl=True)
    Client(URLS, timeout=HANG).transaction().put(app, "code", "3", keep_ttl=True).commit()
    equal(expiry(), first)


def test_transaction_retries() -> None:
    """commits a transaction once if its response is lost, and a retry's rejection is definite"""
    with proxy(Exchange.forward) as lossy:

        def add(*urls: str) -> Transaction:
            transaction = Client([lossy, *urls], timeout=HANG).transaction()
            return transaction.increment(app, "t1", maximum=2).increment(app, "t2")

        add(*URLS).commit()
        rejection = http("GET", "/v1/kv/missing/a")
        with (
            proxy(lambda exchange: exchange.respond(rejection)) as rejecting,
            raises(OutcomeUnknown, "bucket-not-found") as raised,
        ):
            add(rejecting).commit()
        add(*URLS).commit(write_id=raised.exception.write_id)
        with raises(CounterLimit, "counter-limit"):
            add(*URLS).commit()
        entries = Client([lossy, *URLS], timeout=HANG).get_atomically((app, "t1"), (app, "t2"))
    equal([entry and entry.value for entry in entries], [b"2", b"2"])


def test_refused() -> None:
    """reports a definite failure if it cannot connect, unless the call is a retry"""
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        dead = bucket(f"http://127.0.0.1:{closed.getsockname()[1]}", timeout=0.1)
        with raises(QuorateError, "unreachable") as raised:
            dead.put("a", "b")
        equal(type(raised.exception), QuorateError)
        with raises(OutcomeUnknown, "unreachable"):
            dead.put("a", "b", write_id="earlier")


def test_read_only_site() -> None:
    """tries each endpoint once after bucket-read-only, and stays at the one that accepts writes"""
    refused: list[str] = []

    def target(exchange: Exchange) -> None:
        refused.append(exchange.path)
        body = '{"code": "bucket-read-only", "outcome": "not-applied", "retry": "no"}'
        head = f"Content-Type: application/problem+json\r\nContent-Length: {len(body)}"
        exchange.wfile.write(f"HTTP/1.1 409 X\r\n{head}\r\n\r\n{body}".encode())

    with proxy(target) as url:
        both = bucket(url, *URLS)
        both.delete("moved")
        both.delete("moved")
        equal(len(refused), 1)
        with raises(QuorateError, "bucket-read-only"):
            bucket(url, url).delete("moved")
        equal(len(refused), 3)


def test_retry_after() -> None:
    """waits as a gateway's Retry-After asks, unless another endpoint can serve the call"""
    later = "Sun, 06 Nov 1994 08:49:37 GMT\r\nDate: Sun, 06 Nov 1994 08:49:30 GMT"
    waits = {"20": 20, later: 7, "0": 0, "-5": 0, "soon": 0, "Sun, 06 Nov 1994 08:49:37 GMT": 0}
    pending: list[str] = []

    def gateway(exchange: Exchange) -> None:
        if not pending:
            return exchange.respond(exchange.forward())
        head = f"HTTP/1.1 429 X\r\nRetry-After: {pending.pop()}\r\nContent-Length: 2\r\n\r\n"
        exchange.wfile.write(head.encode() + b"{}")
        return None

    with proxy(gateway) as url:
        for header, seconds in waits.items():
            pending.append(header)
            with patch("quorate.time.sleep") as sleep:
                equal(bucket(url).get("absent"), None)
            equal(round(sleep.call_args.args[0]), seconds)
        pending.append("20")
        with patch("quorate.time.sleep") as sleep:
            equal(bucket(url, *URLS).get("absent"), None)
        equal(sleep.call_args.args[0], 0)
        pending.append("86400")
        with raises(QuorateError, "retry after 86400 s") as raised:
            bucket(url).get("absent")
        equal(raised.exception.problem["retryAfterMs"], 86_400_000)


def test_outage() -> None:
    """outlasts a name that does not resolve and a proxy's 502s, and marks only sent attempts"""
    attempts: list[str] = []
    failures = [socket.gaierror("no such name")] * 10
    resolve = socket.getaddrinfo

    def flaky_resolve(*args: Any) -> Any:
        if failures:
            raise failures.pop()
        return resolve(*args)

    def restarting(exchange: Exchange) -> None:
        attempts.append(exchange.headers["KV-Attempt"])
        if len(attempts) > 10:
            exchange.respond(exchange.forward())
        else:
            exchange.wfile.write(b"HTTP/1.1 502 X\r\nContent-Length: 0\r\n\r\n")

    with proxy(restarting) as url, patch("socket.getaddrinfo", flaky_resolve), patch("time.sleep"):
        bucket(url).delete("outage")
    equal(attempts, ["1"] + ["2"] * 10)


def test_bad_responses() -> None:
    """rejects a response that is endless, truncated, or not from a node"""

    def drip(exchange: Exchange) -> None:
        while exchange.wfile.write(b"H"):
            time.sleep(0.01)

    with proxy(drip) as url, raises(QuorateError, "timed out"):
        bucket(url, timeout=0.2).get("a")
    head = b"HTTP/1.1 200 OK\r\n"
    with proxy(lambda e: e.wfile.write(head + b"KV-Quorum: needed=2\r\n")) as url:
        equal(bucket(url, *URLS).get("absent"), None)
    with (
        proxy(lambda e: e.wfile.write(head + b"Content-Length: 0\r\n\r\n")) as url,
        raises(OutcomeUnknown, "answer-invalid"),
    ):
        bucket(url).delete("a")


def test_renewal() -> None:
    """renews a lock under the same token, and detects the deletion of its key"""
    with patch("quorate._RENEW_AT", 1 / 60):
        lock = app.lock("renewed", ttl=60)
        feed = app.changes(since="now", prefix="renewed")
        etags = {next(feed).etag}
        while len(etags) < 2:
            etags.add(next(feed).etag)
        entry = app.get("renewed")
        assert entry and entry.content_type.endswith(f"; lease=60; token={lock.token}")
        with raises(LockHeld, "the lock is still held"):
            app.lock("renewed", timeout=0)
        lock.check()
        app.delete("renewed")
        assert lock.lost.wait(HANG)
    with raises(LockLost, "lease-lost") as raised:
        lock.check()
    assert "condition-unmet" in str(raised.exception.__cause__)


def test_partitioned_holder() -> None:
    """stops a partitioned holder before the next one gets the lock"""
    partitioned = threading.Event()
    with proxy(lambda e: None if partitioned.is_set() else e.respond(e.forward())) as url:
        first = bucket(url).lock("partitioned", ttl=2)
        partitioned.set()
        with app.lock("partitioned", ttl=60) as second:
            equal(first.remaining(), 0)
            assert second.token > first.token


def test_suspended_holder() -> None:
    """raises LockLost at the end of a block during which the machine was suspended"""
    with (
        raises(LockLost, "lease-lost"),
        app.lock("suspended", ttl=60) as lock,
        patch("time.time", return_value=time.time() + 49),
    ):
        equal(lock.remaining(), 0)


def test_replaced_holder() -> None:
    """raises LockLost and keeps the key if another writer replaced it before the release"""
    with raises(LockLost, "lease-lost"), app.lock("replaced", ttl=60):
        app.put("replaced", "other")
    assert app.get("replaced")


def test_lost_grant() -> None:
    """renews a lock whose grant was lost, or acquires it again if it is gone"""
    tokens: list[int] = []

    def drop(exchange: Exchange) -> None:
        tokens.append(int(exchange.forward().headers["KV-Fencing-Token"]))

    def drop_and_delete(exchange: Exchange) -> None:
        drop(exchange)
        app.delete("grant")

    with proxy(drop) as url, bucket(url, *URLS).lock("grant", ttl=60) as lock:
        entry = app.get("grant")
        assert entry and entry.content_type.endswith(f"token={tokens[-1]}")
    with proxy(drop_and_delete) as url, bucket(url, *URLS).lock("grant", ttl=60) as lock:
        assert lock.token > tokens[-1]


def test_failed_acquisition() -> None:
    """frees the key if a failed acquisition was applied"""
    failure = http("GET", "/v1/kv/missing/a")
    failure.body = failure.body.replace(b'"not-applied"', b'"unknown"    ')

    def fail_puts(exchange: Exchange) -> None:
        reply = exchange.forward()
        exchange.respond(failure if exchange.command == "PUT" else reply)

    with proxy(fail_puts) as url, raises(OutcomeUnknown, "bucket-not-found"):
        bucket(url).lock("revoked", ttl=60)
    equal(app.get("revoked"), None)


def test_lock_needs_strong_bucket() -> None:
    """raises the node's error for a lock in a bucket that is not strong"""
    with raises(QuorateError, "--mode strong"):
        Client(URLS).bucket().lock("a")


def test_feed() -> None:
    """resumes a feed from the middle of a page, and delivers binary keys and deletes"""
    values: dict[str | bytes, bytes] = {"f +a": b"", "f +b": b"b", b"f +\xfb\xff": b"\xfb\xff"}
    for key, value in values.items():
        app.put(key, value)
    feed = app.changes(prefix="f +")
    changes = [next(feed)]
    feed = app.changes(prefix="f +", since=feed.cursor)
    while not feed.caught_up:
        changes += feed.poll()
    equal({change.key: change.value for change in changes}, values)
    app.delete("f +a")
    equal(next(change.key for change in feed if change.value is None), "f +a")


def test_traps() -> None:
    """a node behaves as the traps in docs/reference/http.md say"""

    def send(method: str, target: str, body: bytes = b"", **headers: str) -> Reply:
        path = f"/v1/{target}{'&' if '?' in target else '?'}timeout=30000"
        return http(method, path, {k.replace("_", "-"): v for k, v in headers.items()}, body)

    for path, missing in [("kv/app/none", "key"), ("kv/none/a", "bucket"), ("none", "route")]:
        reply = send("GET", path)
        equal((reply.status, reply.json()["code"]), (404, f"{missing}-not-found"))

    equal(send("PUT", "kv/app/units?ttl=0.5").status, 204)
    equal(http("GET", "/v1/kv/app/units?timeout=0.5").status, 400)

    send("PUT", "kv64/app/-_8", b"\xfb\xff")
    [item] = send("GET", "kv/app/?prefix=%FB&values").json()["keys"]
    equal((item["key64"], item["value64"]), ("-_8", "+/8="))

    etag = send("PUT", "kv/app/t+a").headers["ETag"]
    equal(send("GET", "kv/app/?prefix=t+").json()["keys"], [])
    equal(send("GET", "kv/app/?prefix=t%2B").json()["keys"], [{"key": "t+a"}])
    equal(send("GET", "kv/app/").status, 400)
    assert "keys" in send("GET", "kv/app/?prefix=").json()

    equal(send("PUT", "kv/app/t+a", If_Match=etag.strip('"')).status, 400)
    equal(send("PATCH", "kv/app/t+a?ttl=60", If_Match=etag).status, 204)
    equal(send("DELETE", "kv/app/t+a", If_Match=etag).status, 412)

    for attempt, outcome in [("1", "not-applied"), ("2", "unknown")]:
        reply = send("PUT", "kv/app/t+a", If_None_Match="*", KV_Write_Id="w", KV_Attempt=attempt)
        equal((reply.status, reply.json()["outcome"]), (412, outcome))
    equal(send("PUT", "kv/app/t+a", KV_Attempt="1001").status, 400)

    for attempt in "12":
        reply = send(
            "PUT",
            "kv/app/gone?ttl=60&lease",
            If_None_Match="*",
            KV_Write_Id="w",
            KV_Attempt=attempt,
        )
        equal(reply.status, 204)
        equal(send("DELETE", "kv/app/gone").headers["KV-Removed"], str(attempt == "1").lower())

    equal(send("GET", "changes/app?since=now&prefix=t%2B").json()["changes"], [])

    send("PUT", "kv/carts/k", b"a")
    send("PUT", "kv/carts/k", b"b")
    reply = send("GET", "kv/carts/k")
    equal((reply.status, {s["value"] for s in reply.json()}), (300, {"YQ==", "Yg=="}))
    with raises(QuorateError, "has siblings"):
        Client(URLS, timeout=HANG).bucket("carts").get("k")

    reply = send("POST", "batch", b'{"operations": [{"op": "get", "key": "none"}]}')
    equal((reply.status, reply.json()["results"][0]["status"]), (207, 404))


def test_siblings() -> None:
    """reads siblings, and replaces or deletes exactly those that it has read"""
    carts = Client(URLS, timeout=HANG).bucket("carts")
    empty = carts.get_siblings("merged")
    equal(empty.values, ())
    carts.put("merged", b"\xff", context=empty.context)
    carts.put("merged", "b", context=empty.context)
    both = carts.get_siblings("merged")
    equal(both.values, (b"b", b"\xff"))
    with raises(QuorateError, "a merge function"):
        carts.changes(prefix="merged").poll(HANG)
    equal(next(carts.changes(prefix="merged", merge=max)).value, b"\xff")

    carts.put("merged", "unseen")
    carts.put("merged", "both", context=both.context)
    seen = carts.get_siblings("merged")
    equal(seen.values, (b"both", b"unseen"))
    carts.put("merged", "later")
    carts.delete("merged", context=seen.context)
    equal(carts.get_siblings("merged").values, (b"later",))

    app.put("single", "v")
    with raises(QuorateError, "mode siblings"):
        app.get_siblings("single")
    with raises(QuorateError, "bucket-mode-unfit"):
        app.put("single", "w", context=empty.context)


def node_killed() -> None:
    feed = bucket().changes(since="now", prefix="kill/")
    held = bucket().lock("held", ttl=60)
    busy, killed = threading.Event(), threading.Event()
    counts: list[int] = []
    tenures: list[tuple[int, float, float]] = []

    def work() -> None:
        own, rounds_after_kill = bucket(), 0
        while rounds_after_kill < 3:
            rounds_after_kill += killed.is_set()
            counts.append(count := own.increment("count"))
            own.put(f"kill/{count}", "", if_absent=True)
            with own.lock("contended", ttl=30, timeout=HANG) as lock:
                start, entry = time.monotonic(), own.get("total")
                assert entry
                own.put("total", str(int(entry.value) + 1), if_match=entry.etag)
                tenures.append((lock.token, start, time.monotonic()))
            if count >= 8:
                busy.set()

    def subscribe() -> set[str | bytes]:
        keys: set[str | bytes] = set()
        while not all(worker.done() for worker in workers) or len(keys) < len(counts):
            keys.update(change.key for change in feed.poll(0.2))
        return keys

    app.put("total", "0")
    with ThreadPoolExecutor(5) as pool:
        workers = [pool.submit(work) for _ in range(4)]
        subscriber = pool.submit(subscribe)
        busy.wait(HANG)
        kill_first_node()
        killed.set()
        for worker in workers:
            worker.result()
    equal(sorted(counts), list(range(1, len(counts) + 1)))
    equal(app.increment("total", 0), len(counts))
    equal(subscriber.result(), {f"kill/{count}" for count in counts})
    equal([(a, b) for a, b in pairwise(sorted(tenures)) if a[0] == b[0] or a[2] > b[1]], [])
    held.check()
    assert held.release()


def strict_tls(ca: str) -> ssl.SSLContext:
    tls = ssl.create_default_context(cafile=ca)
    tls.verify_flags |= ssl.VERIFY_X509_STRICT  # the default since Python 3.13
    return tls


def untrusted_ca() -> None:
    with raises(QuorateError, "certificate-untrusted"):
        Client(URLS, tls=strict_tls(os.environ["CA"]), timeout=HANG).bucket().get("a")


def secured() -> None:
    token, tls = os.environ["TOKEN"], strict_tls(os.environ["CA"])
    default = Client(URLS, token=token, tls=tls, timeout=HANG).bucket()
    etag = default.put("a", "b" * 100_000)
    assert default.get("a") == Entry(b"b" * 100_000, etag, "text/plain; charset=utf-8")
    with raises(QuorateError, "unauthenticated"):
        Client(URLS, tls=tls, timeout=HANG).bucket().get("a")
    with raises(QuorateError, "certificate-untrusted"):
        Client(URLS, token=token, timeout=HANG).bucket().get("a")
