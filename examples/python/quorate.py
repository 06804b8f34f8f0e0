"""A Quorate client for Python 3.10 or later, using only the standard library.

    bucket = Client(["http://127.0.0.1:7080", "http://127.0.0.1:7081"]).bucket("default")
    bucket.put("greeting", "hello")

All durations are in seconds. Threads may share a Client and its buckets.
"""

from __future__ import annotations

import base64
import io
import json
import os
import random
import re
import socket
import ssl
import threading
import time
import uuid
import weakref
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from email.utils import mktime_tz, parsedate_tz
from http.client import HTTPConnection, HTTPException, HTTPMessage, HTTPResponse, HTTPSConnection
from types import EllipsisType
from typing import Any, TypeVar, cast
from urllib.parse import SplitResult, quote, urlencode, urlsplit

_TIMEOUT_MAX = 300  # Nodes remember a write id for 10 minutes.
_WAIT_MAX = 10  # One long poll. A hung node goes unnoticed for this long.
_FAILOVER_TIME = 3  # Enough for a lock's request to get past one hung node.
_LOOKUP_PATIENCE = 0.1  # After this long, a connection uses the host's previous addresses.
_IDLE_MAX = 30  # Of a connection. Nodes close one after 75 s, and a NAT may forget it.
_AGE_MAX = 60  # After this long, a connection is replaced, so that the client follows DNS.
_POOL_MAX = 32  # Idle connections per endpoint.
_COUNTERS_MAX = 1024
_BINARY, _JSON = "application/octet-stream", {"Content-Type": "application/json"}
_RENEW_AT, _LOST_AT = 1 / 3, 0.8  # Fractions of a lock's TTL.
_T = TypeVar("_T")
_Merge = Callable[[tuple[bytes, ...]], str | bytes]


class QuorateError(Exception):
    """A failed call. A failed write had no effect, unless the error is an OutcomeUnknown."""

    def __init__(self, problem: dict[str, Any]) -> None:
        super().__init__(problem)
        self.problem = problem
        self.code: str = problem["code"]
        self.write_id: str | None = problem.get("writeId")

    def __str__(self) -> str:
        return f"{self.problem.get('detail', '')} [{self.code}]"

    def __repr__(self) -> str:
        # Without `problem["key"]`, which may be a session id or a token.
        return f"{type(self).__name__}({str(self)!r})"


class OutcomeUnknown(QuorateError):
    """The write may have been applied, or still may be. Retry only with its `write_id`."""


class ConditionFailed(QuorateError):
    """The key did not satisfy `if_match` or `if_absent`."""


class CounterLimit(QuorateError):
    """The increment would cross its bound. `problem["value"]` is the current count."""


class LockHeld(QuorateError):
    """The lock still had another holder at the timeout.

    If `problem["outcome"]` is "unknown", a delayed attempt may yet take the key for one TTL.
    """


class LockLost(QuorateError):
    """The holder must stop, because the lock may pass to another one."""


@dataclass(frozen=True)
class Entry:
    value: bytes
    etag: str
    content_type: str


@dataclass(frozen=True)
class Siblings:
    values: tuple[bytes, ...]  # Newest first; none if the key has no value.
    context: str  # A write with it replaces exactly these values.


@dataclass(frozen=True)
class Folder:
    prefix: str | bytes  # The common start of its keys, up to and including the delimiter.


@dataclass(frozen=True)
class Change:
    key: str | bytes  # bytes if it is not UTF-8
    value: bytes | None  # None if it was deleted or has expired
    etag: str | None


class Client:
    """Uses one endpoint until it fails, then the next. `timeout` includes a call's retries."""

    def __init__(
        self,
        endpoints: str | Sequence[str],
        *,
        token: str | None = None,
        tls: ssl.SSLContext | None = None,
        timeout: float = 10,
    ) -> None:
        urls = endpoints.split(",") if isinstance(endpoints, str) else list(endpoints)
        if any("@" in url for url in urls):
            raise ValueError("an endpoint takes no user name or password: pass token=... instead")
        self._endpoints = [_parse_endpoint(url) for url in urls]
        schemes = {endpoint.scheme for endpoint in self._endpoints}
        if not schemes:
            raise ValueError("endpoints must not be empty")
        if tls and "http" in schemes:
            raise ValueError("tls requires https:// endpoints")
        if not 0 < timeout <= _TIMEOUT_MAX:
            raise ValueError(f"timeout must be above 0 and at most {_TIMEOUT_MAX} seconds")
        if token is not None and not re.fullmatch(r"[!-~]+", token.strip()):
            raise ValueError("token must be one word of printable ASCII")
        self._timeout = timeout
        self._tls = tls or (ssl.create_default_context() if "https" in schemes else None)
        self._headers = {"Authorization": f"Bearer {token.strip()}"} if token else {}
        self._hosts = {endpoint: _Host(endpoint) for endpoint in self._endpoints}
        self._pools = {endpoint: _Pool() for endpoint in self._endpoints}
        self._preferred = 0
        self._counter_etags: dict[str, str] = {}

    def bucket(self, name: str = "default") -> Bucket:
        """Returns a handle for an existing bucket, without sending a request."""
        if not isinstance(name, str):
            raise TypeError(f"a bucket's name must be a str, not {name!r}")
        return Bucket(self, name)

    def transaction(self) -> Transaction:
        """Begins to collect a transaction. Nothing is sent before its commit()."""
        return Transaction(self)

    def get_atomically(self, *keys: tuple[Bucket, str | bytes]) -> list[Entry | None]:
        """Returns what up to 100 distinct keys of `strong` buckets held at one moment."""
        body = json.dumps({"keys": [bucket._address(key) for bucket, key in keys]}).encode()
        response = self._call(_Request("POST", "/v1/transaction/read", {}, {**_JSON}, body))
        return [
            Entry(_value(item), item["etag"], item.get("contentType", _BINARY))
            if item["status"] == 200
            else None
            for item in json.loads(response.body)["results"]
        ]

    def close(self) -> None:
        """Closes the idle connections. A later call opens a new one."""
        for pool in self._pools.values():
            pool.clear()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _call(self, request: _Request, deadline: float | None = None) -> _Response:
        """Retries until the request succeeds, the error is permanent, or the deadline passes."""
        deadline = deadline or max(time.monotonic(), request.wait_until) + self._timeout
        index, failures, backoff = self._preferred, 0, 0.05
        reported: dict[str, Any] = {}
        misconfigured = True  # Whether every failure so far is one that waiting cannot fix.
        held_until = [0.0] * len(self._endpoints)  # The end of each gateway's Retry-After.
        while True:
            was_unknown = request.unknown
            result = self._attempt(self._endpoints[index], request, deadline)
            if isinstance(result, _Response):
                return result
            code = result["code"]
            if result.get("outcome") == "not-applied":
                # Only a failed condition or a rejected transaction accounts for earlier attempts.
                is_final = code == "condition-unmet" or "index" in result
                request.unknown = was_unknown and not is_final
            if code != "unreachable" or not reported:
                reported = result
            # After a mirror's failover, another endpoint may be at the site that accepts writes.
            if code == "bucket-read-only":
                if failures + 1 >= len(self._endpoints):
                    break
            elif result.get("retry", "no") == "no":
                break
            now, asked = time.monotonic(), result.get("retryAfterMs", 0) / 1000
            if code.startswith("gateway-"):  # Its wait does not apply to the other endpoints.
                held_until[index], asked = now + asked, 0
            following = [*range(index + 1, len(held_until)), *range(index + 1)]
            waits = {at: max(0, held_until[at] - now) for at in following}
            index = self._preferred = min(waits, key=waits.__getitem__)
            failures += 1
            tried_all = failures % len(self._endpoints) == 0
            misconfigured &= code in ("certificate-untrusted", "answer-invalid")
            if tried_all and misconfigured:
                break
            pause = 0.0
            if tried_all or waits[index] or code in ("rate-limited", "overloaded"):
                pause = max(asked, waits[index]) + random.uniform(0, backoff)
                backoff = min(2 * backoff, 0.5)
            # An attempt with no time for its response would only make the outcome unknown.
            if time.monotonic() + pause + min(0.1, self._timeout / 4) >= deadline:
                break
            time.sleep(pause)
        if request.unknown:
            raise OutcomeUnknown({**reported, "outcome": "unknown", "writeId": request.write_id})
        errors = {"condition-unmet": ConditionFailed, "counter-limit": CounterLimit}
        raise errors.get(reported["code"], QuorateError)(reported)

    def _attempt(
        self, endpoint: SplitResult, request: _Request, deadline: float
    ) -> _Response | dict[str, Any]:
        """Sends the request once. Returns the successful response, or a problem document."""
        connection = self._pools[endpoint].take()
        # A look-up can be slow for all endpoints, so it counts towards the call, not the attempt.
        try:
            addresses = [] if connection else self._hosts[endpoint].addresses(deadline)
        except OSError as error:
            return _problem("unreachable", f"{endpoint.netloc}: {error}")
        sent_at = _Instant()
        wait = max(0, request.wait_until - sent_at.monotonic)
        limit = request.attempt_timeout or self._timeout / min(len(self._endpoints) + 1, 4)
        budget = min(wait + max(limit, 1) if wait else limit, deadline - sent_at.monotonic)
        # The node should time out first, because its error reports the outcome.
        node_timeout = min(budget - min(0.1, budget / 10), wait + 0.5 if wait else 30)
        query = {name: value for name, value in request.query.items() if value is not None}
        query["timeout"] = max(1, int(node_timeout * 1000))
        target = f"{request.path}?{urlencode(query)}{'&wait' if wait else ''}"
        headers = {**self._headers, **request.headers}
        if request.write_id is not None:
            headers["KV-Write-Id"] = request.write_id
            headers["KV-Attempt"] = "2" if request.unknown else "1"

        # Only a failure to connect proves that nothing was sent.
        try:
            connection = connection or self._open(endpoint, addresses, min(limit, budget))
        except ssl.SSLCertVerificationError as error:
            return _problem("certificate-untrusted", f"{endpoint.netloc}: {error}")
        except OSError as error:
            return _problem("unreachable", f"{endpoint.netloc}: {error}")
        request.unknown = request.write_id is not None
        with ExitStack() as unless_kept:
            unless_kept.callback(connection.abort)
            stream = _DeadlineSocket(connection.raw, sent_at.monotonic + budget)
            http = (
                HTTPSConnection(endpoint.netloc, context=self._tls)
                if endpoint.scheme == "https"
                else HTTPConnection(endpoint.netloc)
            )
            http.sock = stream
            try:
                http.request(request.method, target, request.body, headers)
                with HTTPResponse(cast("socket.socket", stream)) as reply:
                    reply.begin()
                    response = _Response(reply.status, reply.headers, reply.read(), sent_at)
            except (OSError, HTTPException) as error:
                self.close()  # Whatever broke this connection may have broken the idle ones.
                code = "write-unknown" if request.unknown else "unreachable"
                return _problem(code, f"{endpoint.netloc}: {error}")
            result = _classify(request, response, endpoint)
            if not _is_worth_keeping(response, result):
                self._pools[endpoint].clear()
            elif not reply.will_close:
                unless_kept.pop_all()
                self._pools[endpoint].keep(connection)
            return result

    def _open(self, endpoint: SplitResult, addresses: list[Any], timeout: float) -> _Connection:
        raw = _connect(addresses, max(0.001, timeout))
        if self._tls is None or endpoint.scheme == "http":
            return _Connection(raw)
        with raw:  # The TLS socket takes its descriptor over.
            return _Connection(self._tls.wrap_socket(raw, server_hostname=endpoint.hostname))


class Bucket:
    """The keys of one bucket. Conditions, counters and locks need the mode `strong`.

    A write with a `write_id` counts as a retry of an earlier call with the same arguments.
    """

    def __init__(self, client: Client, name: str) -> None:
        self._client = client
        self._plain_name, self._name = name, quote(name, safe="")

    def get(self, key: str | bytes) -> Entry | None:
        """Returns None if the key has no value. A missing bucket is an error."""
        if (response := self._read(key)) is None:
            return None
        if response.status == 300:
            raise _siblings_error(key, "read them with get_siblings()")
        return Entry(response.body, response.etag, response.headers.get("Content-Type", ""))

    def get_siblings(self, key: str | bytes) -> Siblings:
        """Returns all concurrent values of a key in a `siblings` bucket, for you to merge."""
        if (response := self._read(key)) is None:
            return Siblings((), "none")
        if (context := response.headers.get("KV-Context")) is None:
            detail = "get_siblings() needs a bucket of the mode siblings"
            raise QuorateError({"code": "bucket-mode-unfit", "detail": detail})
        if response.status == 300:
            return Siblings(_sibling_values(json.loads(response.body)), context)
        return Siblings((response.body,), context)

    def put(
        self,
        key: str | bytes,
        value: str | bytes | bytearray | memoryview,
        *,
        ttl: float | None = None,
        keep_ttl: bool = False,
        lease: bool = False,
        content_type: str | None = None,
        if_match: str | EllipsisType = ...,
        if_absent: bool = False,
        context: str | EllipsisType = ...,
        write_id: str | None = None,
    ) -> str:
        """Stores the value, and returns its ETag.

        With `keep_ttl`, a key of a `strong` bucket keeps its expiry; `ttl` is then for a new key.
        `lease` needs a condition and a `ttl`, which no wall clock then ends early.
        In a `siblings` bucket, the value replaces those that were read with `context`.
        """
        etag = _guard("if_match", if_match)
        request = _write("PUT", self._path(key), write_id, etag, if_absent=if_absent)
        request.headers |= _context_header(context)
        request.body = _bytes(value)
        request.query = {"ttl": ttl, "keepTtl": keep_ttl or None, "lease": lease or None}
        request.headers["Content-Type"] = content_type or _content_type(value)
        return self._client._call(request).etag

    def delete(
        self,
        key: str | bytes,
        *,
        if_match: str | EllipsisType = ...,
        context: str | EllipsisType = ...,
        write_id: str | None = None,
    ) -> None:
        """Deletes the key's value, if it has one. A `siblings` bucket needs a `context`."""
        request = _write("DELETE", self._path(key), write_id, _guard("if_match", if_match))
        request.headers |= _context_header(context)
        self._client._call(request)

    def increment(
        self,
        key: str | bytes,
        by: int = 1,
        *,
        minimum: int | EllipsisType = ...,
        maximum: int | EllipsisType = ...,
        ttl: float | None = None,
        write_id: str | None = None,
    ) -> int:
        """Adds to a counter, and returns the result. `ttl` applies only to a new counter."""
        request = _write("POST", self._path(key), write_id)
        request.query = {"increment": by, **_bounds(minimum, maximum), "ttl": ttl}
        etags = self._client._counter_etags
        # KV-After lets a node resolve a retry on a busy counter. It must predate the first attempt.
        if write_id is None and (after := etags.get(request.path)):
            request.headers["KV-After"] = after
        response = self._client._call(request)
        if len(etags) >= _COUNTERS_MAX:
            etags.clear()
        etags[request.path] = response.etag
        return int(response.body)

    def lock(
        self, key: str | bytes, *, ttl: float = 10, timeout: float = 60, value: str = ""
    ) -> Lock:
        """Acquires a lock, or raises LockHeld after `timeout`. `value` describes the holder."""
        if not 1 <= ttl <= 86_400:
            raise ValueError("ttl must be from 1 to 86,400 seconds")
        if not timeout >= 0:
            raise ValueError("timeout must be at least 0 seconds")
        lock = Lock(self._client, self._path(key), ttl, _bytes(value))
        try:
            if not lock._acquire(time.monotonic() + timeout):
                problem = _problem("lock-held", f"the lock is still held after {timeout} s")
                problem["key"] = key
                problem["outcome"] = "unknown" if lock._last_write.unknown else "not-applied"
                raise LockHeld(problem)
            threading.Thread(target=lock._keep_renewing, daemon=True).start()
        except BaseException:
            lock.release()
            raise
        return lock

    def keys(
        self, prefix: str | bytes = "", *, delimiter: str | bytes | None = None
    ) -> Iterator[str | bytes | Folder]:
        """Yields the keys in byte order, as bytes if they are not UTF-8.

        Keys that contain `delimiter` after the prefix are yielded as one Folder per common start.
        """
        query: dict[str, object] = {"prefix": _bytes(prefix)}
        query["delimiter"] = None if delimiter is None else _bytes(delimiter)
        while True:
            request = _Request("GET", f"/v1/kv/{self._name}/", query)
            page = json.loads(self._client._call(request).body)
            items: list[str | bytes | Folder] = [_name(item, "key") for item in page["keys"]]
            items += [Folder(_name(item, "prefix")) for item in page.get("folders", [])]
            yield from sorted(items, key=lambda x: _bytes(x.prefix if isinstance(x, Folder) else x))
            if page["cursor"] is None:
                return
            query["cursor"] = page["cursor"]

    def changes(
        self, *, since: str | None = None, prefix: str | bytes = "", merge: _Merge | None = None
    ) -> Subscription:
        """Subscribes from a cursor, from "now", or by default with a snapshot of all keys.

        In a `siblings` bucket, `merge` turns a key's concurrent values into one.
        """
        path = f"/v1/changes/{self._name}"
        subscription = Subscription(self._client, path, since, _bytes(prefix), merge)
        # This turns "now" into a cursor. Retrying a long poll from "now" would skip changes.
        subscription._fetch(0)
        return subscription

    def _read(self, key: str | bytes) -> _Response | None:
        try:
            return self._client._call(_Request("GET", self._path(key)))
        except QuorateError as error:
            if error.code == "key-not-found":
                return None
            raise

    def _path(self, key: str | bytes) -> str:
        # Base64url, because a proxy may normalise a key such as "a/../b".
        return f"/v1/kv64/{self._name}/{self._address(key)['key64']}"

    def _address(self, key: str | bytes) -> dict[str, str]:
        encoded = base64.urlsafe_b64encode(_bytes(key)).decode().rstrip("=")
        if not encoded:
            raise ValueError("key must not be empty")
        return {"bucket": self._plain_name, "key64": encoded}


class Transaction:
    """Checks and writes of up to 100 keys of `strong` buckets, with one operation per key."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._operations: list[dict[str, Any]] = []

    def check(self, bucket: Bucket, key: str | bytes, etag: str | None) -> Transaction:
        """Commits only if the key has this ETag or, with None, no value."""
        return self._add("check", bucket._address(key), etag, etag is None)

    def put(
        self,
        bucket: Bucket,
        key: str | bytes,
        value: str | bytes | bytearray | memoryview,
        *,
        ttl: float | None = None,
        keep_ttl: bool = False,
        content_type: str | None = None,
        if_match: str | EllipsisType = ...,
        if_absent: bool = False,
    ) -> Transaction:
        fields = {
            "value64": base64.b64encode(_bytes(value)).decode(),
            "contentType": content_type or _content_type(value),
            "ttl": ttl,
            "keepTtl": keep_ttl or None,
        }
        etag = _guard("if_match", if_match)
        return self._add("put", {**bucket._address(key), **fields}, etag, if_absent)

    def delete(
        self, bucket: Bucket, key: str | bytes, *, if_match: str | EllipsisType = ...
    ) -> Transaction:
        return self._add("delete", bucket._address(key), _guard("if_match", if_match))

    def increment(
        self,
        bucket: Bucket,
        key: str | bytes,
        by: int = 1,
        *,
        minimum: int | EllipsisType = ...,
        maximum: int | EllipsisType = ...,
        ttl: float | None = None,
    ) -> Transaction:
        fields = {"by": by, **_bounds(minimum, maximum), "ttl": ttl}
        return self._add("increment", {**bucket._address(key), **fields})

    def commit(self, *, write_id: str | None = None) -> str | None:
        """Applies all writes or none. Returns the ETag of all written keys, if there are any.

        After ConditionFailed or CounterLimit, `problem["index"]` is the failed operation.
        """
        request = _write("POST", "/v1/transaction", write_id)
        if all(operation["op"] == "check" for operation in self._operations):
            request.write_id, request.unknown = None, False  # Its outcome is never unknown.
        request.headers = {**_JSON}
        request.body = json.dumps({"operations": self._operations}).encode()
        return cast("str | None", json.loads(self._client._call(request).body).get("etag"))

    def _add(
        self, op: str, fields: dict[str, Any], if_match: str | None = None, if_absent: bool = False
    ) -> Transaction:
        every = {"op": op, **fields, "ifMatch": if_match, "ifNoneMatch": "*" if if_absent else None}
        self._operations.append({name: item for name, item in every.items() if item is not None})
        return self


class Lock:
    """A held lock from Bucket.lock(), which a background thread renews. It is not reentrant.

    `token` is the fencing token. The event `lost` is set if the lock is lost before its release.
    """

    def __init__(self, client: Client, path: str, ttl: float, value: bytes) -> None:
        self.token = 0
        self.lost = threading.Event()
        self._client, self._path, self._ttl, self._value = client, path, ttl, value
        self._released = threading.Event()
        self._cause: QuorateError | None = None
        self._start = _Instant()  # The current lease began no earlier than this.
        self._etag: str | None = None
        self._last_write = self._new_write()

    def remaining(self) -> float:
        """How long the holder may act without a renewal. Unlike `lost`, exact after a pause."""
        if self._released.is_set():
            return 0
        remaining = self._ttl * _LOST_AT - self._start.age()
        if remaining <= 0:
            self.lost.set()
        return 0 if self.lost.is_set() else remaining

    def check(self) -> None:
        """Raises LockLost if the holder must stop. Call it before each protected action."""
        if self.remaining() == 0:
            raise LockLost(_problem("lease-lost", "the lock is no longer held")) from self._cause

    def release(self) -> bool:
        """Returns whether the cluster confirmed the release. If not, the lock expires."""
        if self._released.is_set():
            return False
        self.remaining()
        self._released.set()
        if self._etag is not None:
            request = _write("DELETE", self._path, if_match=self._etag)
        elif self._last_write.unknown:
            # Revokes an acquisition in flight: a node applies only one write per id.
            request = _write("DELETE", self._path, self._last_write.write_id, if_absent=True)
        else:
            return False
        deadline = time.monotonic() + _FAILOVER_TIME
        try:
            self._call(request, deadline)
            return True
        except QuorateError as error:
            if error.code not in ("condition-unmet", "write-id-reused"):
                return False
            was_replaced = isinstance(error, ConditionFailed)
        # The key may hold this lock's own unconfirmed write.
        try:
            current = self._call(_Request("GET", self._path), deadline)
            if current.headers["KV-Write-Id"] == self._last_write.write_id:
                self._call(_write("DELETE", self._path, if_match=current.etag), deadline)
                return True
        except QuorateError as error:
            was_replaced &= error.code == "key-not-found"
        if was_replaced:
            self.lost.set()
        return False

    def __enter__(self) -> Lock:
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        self.release()
        if error_type is None and self.lost.is_set():
            self.check()

    def _acquire(self, deadline: float) -> bool:
        while True:
            # Resending the same write id keeps the place in the node's wait queue.
            request = self._last_write
            wait_until = time.monotonic() + min(max(self._ttl, 2), _WAIT_MAX)
            request.wait_until = min(wait_until, deadline)
            try:
                self._accept(self._call(request, deadline + _FAILOVER_TIME), deadline)
                return True
            except QuorateError as error:
                if error.code != "condition-unmet":
                    raise
                if self._etag is not None or error.problem.get("reason") == "superseded":
                    self._etag = None
                    self._last_write = self._new_write()
            if time.monotonic() >= deadline:
                return False
            time.sleep(0.1)

    def _accept(self, grant: _Response, deadline: float) -> None:
        """Takes over a granted lease, and renews it unless most of its TTL is known to be left."""
        self._etag, self.token = grant.etag, int(grant.headers["KV-Fencing-Token"])
        # Without this header, the response may report an earlier attempt of unknown age.
        if (waited_ms := grant.headers.get("KV-Waited-Ms")) is None:
            self._start = self._renew(deadline + _FAILOVER_TIME)
        else:
            self._start = grant.sent_at.plus(int(waited_ms) / 1000)
        while self._start.age() >= self._ttl * _RENEW_AT:
            self._start = self._renew(deadline + _FAILOVER_TIME)

    def _keep_renewing(self) -> None:
        while not self._released.wait(max(0.05, self._ttl * _RENEW_AT - self._start.age())):
            if (remaining := self.remaining()) == 0:
                return
            try:
                start = self._renew(time.monotonic() + remaining)
            except QuorateError as error:
                if not self._released.is_set():
                    self._cause = error
                    self.lost.set()
                return
            if self.remaining() > 0:  # A late response must not revive the lock.
                self._start = start

    def _renew(self, deadline: float) -> _Instant:
        """Returns the time of the first attempt, which may be the one that was applied."""
        start = _Instant()
        self._last_write = self._new_write()
        self._etag = self._call(self._last_write, deadline).etag
        return start

    def _new_write(self) -> _Request:
        request = _write("PUT", self._path, if_match=self._etag, if_absent=self._etag is None)
        request.body, request.query = self._value, {"ttl": self._ttl}
        # `lease` requests an exclusive lease. The console and other clients read `token`.
        token = "" if self._etag is None else f"; token={self.token}"
        request.headers["Content-Type"] = f"text/plain; charset=utf-8; lease={self._ttl}{token}"
        return request

    def _call(self, request: _Request, deadline: float) -> _Response:
        # Several attempts fit into one renewal, so that a hung node does not cost the lock.
        request.attempt_timeout = min(max(self._ttl / 6, 0.25), 2)
        return self._client._call(request, deadline)


class Subscription:
    """An endless iterator over a change feed, for one thread. Delivery is at least once.

    Store `cursor` after processing what you received, and pass it as `since` to resume.
    After an error, the subscription can be used again and continues where it stopped.
    """

    def __init__(
        self, client: Client, path: str, since: str | None, prefix: bytes, merge: _Merge | None
    ) -> None:
        self._client, self._path, self._prefix, self._merge = client, path, prefix, merge
        self._page_start = self._page_end = since
        self._pending: deque[Change] = deque()
        self._current = False

    @property
    def cursor(self) -> str | None:
        """The position from which no undelivered change is missed."""
        return self._page_start if self._pending else self._page_end

    @property
    def caught_up(self) -> bool:
        """Whether all changes up to the last request have been delivered."""
        return self._current and not self._pending

    def poll(self, wait: float = 0) -> list[Change]:
        """Returns the next page of changes, waiting for up to `wait` seconds if it is empty."""
        deadline = time.monotonic() + wait
        while not self._pending:
            self._fetch(deadline - time.monotonic())
            if not time.monotonic() < deadline:
                break
        changes, self._pending = list(self._pending), deque()
        return changes

    def __iter__(self) -> Subscription:
        return self

    def __next__(self) -> Change:
        while not self._pending:
            self._fetch(_WAIT_MAX)
        return self._pending.popleft()

    def _fetch(self, wait: float) -> None:
        request = _Request("GET", self._path, wait_until=time.monotonic() + min(wait, _WAIT_MAX))
        request.query = {"since": self._page_end, "prefix": self._prefix or None, "values": "true"}
        page = json.loads(self._client._call(request).body)
        self._pending = deque(_parse_change(item, self._merge) for item in page["changes"])
        self._page_start = page.get("startCursor", self._page_end)
        self._page_end, self._current = page["cursor"], page["current"]


@dataclass
class _Request:
    method: str
    path: str
    query: dict[str, object] = field(default_factory=dict)
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes | None = None
    write_id: str | None = None
    unknown: bool = False  # Whether an attempt of this write may have been applied.
    wait_until: float = 0  # The end of a long poll.
    attempt_timeout: float | None = None


@dataclass(frozen=True)
class _Response:
    status: int
    headers: HTTPMessage
    body: bytes
    sent_at: _Instant

    @property
    def etag(self) -> str:
        return self.headers.get("ETag", "")


@dataclass(frozen=True)
class _Instant:
    """Both clocks: the monotonic one stops during a suspend, and the wall clock can be set back."""

    monotonic: float = field(default_factory=time.monotonic)
    wall: float = field(default_factory=time.time)

    def age(self) -> float:
        return max(time.monotonic() - self.monotonic, time.time() - self.wall)

    def plus(self, seconds: float) -> _Instant:
        return _Instant(self.monotonic + seconds, self.wall + seconds)


class _Host:
    """Looks a name up in a thread, because that takes 5 s while the first DNS server is silent."""

    def __init__(self, endpoint: SplitResult) -> None:
        self._name = endpoint.hostname
        self._port = endpoint.port or (443 if endpoint.scheme == "https" else 80)
        self._addresses: list[Any] = []
        self._error: Exception | None = None
        self._lookup: threading.Thread | None = None
        self._started_at = 0.0

    def __getstate__(self) -> dict[str, Any]:
        # A thread cannot be pickled, as for multiprocessing.
        return {**self.__dict__, "_lookup": None}

    def addresses(self, deadline: float) -> list[Any]:
        """Returns the previous addresses if the look-up is slow, or fails temporarily."""
        lookup = self._lookup
        if lookup is None or not lookup.is_alive():
            lookup = threading.Thread(target=self._resolve, daemon=True)
            try:
                lookup.start()
            except RuntimeError:  # Python 3.12 starts no thread in an atexit handler.
                self._resolve()
            self._lookup, self._started_at = lookup, time.monotonic()
        if lookup.is_alive():
            until = self._started_at + _LOOKUP_PATIENCE if self._addresses else deadline
            lookup.join(min(until, deadline) - time.monotonic())
        if addresses := self._addresses:
            return addresses
        slow = "the DNS look-up has not finished; check that every DNS server responds"
        raise OSError(str(self._error or slow))

    def _resolve(self) -> None:
        try:
            self._addresses = socket.getaddrinfo(self._name, self._port, 0, socket.SOCK_STREAM)
        except (OSError, UnicodeError) as error:
            self._error = error
            if getattr(error, "errno", None) != socket.EAI_AGAIN:
                self._addresses = []


class _Connection:
    def __init__(self, raw: socket.socket) -> None:
        self.raw = raw
        self.opened_at = self.used_at = _Instant()
        self._pid = os.getpid()

    def is_usable(self) -> bool:
        """A write on a connection that the server has closed would have an unknown outcome."""
        # A forked child that used its parent's connection could read the parent's response.
        if self._pid != os.getpid():
            return False
        if self.used_at.age() > _IDLE_MAX or self.opened_at.age() > _AGE_MAX:
            return False
        try:
            self.raw.setblocking(False)
            self.raw.recv(1)
        except OSError as error:
            return isinstance(error, BlockingIOError | ssl.SSLWantReadError)
        return False

    def abort(self) -> None:
        """Ends the request at the node too, even if a forked child still has the descriptor."""
        with self.raw, suppress(OSError):
            self.raw.shutdown(socket.SHUT_RDWR)


class _Pool:
    """An endpoint's idle connections. A deque needs no lock, which a fork could leave held."""

    def __init__(self) -> None:
        self._idle: deque[_Connection] = deque()
        self._finalizer = weakref.finalize(self, _close_all, self._idle)

    def __reduce__(self) -> tuple[type[_Pool], tuple[()]]:
        return _Pool, ()  # A pickled copy, as for multiprocessing, starts empty.

    def take(self) -> _Connection | None:
        with suppress(IndexError):
            while not (connection := self._idle.pop()).is_usable():
                connection.raw.close()
            return connection
        return None

    def keep(self, connection: _Connection) -> None:
        connection.used_at = _Instant()
        if len(self._idle) < _POOL_MAX and self._finalizer.alive:
            self._idle.append(connection)
        else:
            connection.raw.close()

    def clear(self) -> None:
        _close_all(self._idle)


def _close_all(connections: deque[_Connection]) -> None:
    with suppress(IndexError):
        while True:
            connections.pop().raw.close()


class _DeadlineSocket(io.RawIOBase):
    """Limits a whole exchange. A socket's own timeout restarts with every byte received."""

    def __init__(self, raw: socket.socket, deadline: float) -> None:
        self._raw, self._deadline = raw, deadline

    def sendall(self, data: bytes) -> None:
        view = memoryview(data)
        while view:
            view = view[self._socket().send(view) :]

    def makefile(self, _mode: str) -> io.BufferedIOBase:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        if count := self._socket().recv_into(buffer):
            return count
        # http.client would accept truncated headers as a complete response with an empty body.
        raise ConnectionError("connection closed before the end of the response")

    def _socket(self) -> socket.socket:
        if (remaining := self._deadline - time.monotonic()) <= 0:
            raise TimeoutError("timed out")
        self._raw.settimeout(remaining)
        return self._raw


def _connect(addresses: list[Any], timeout: float) -> socket.socket:
    """Tries the results of getaddrinfo() in turn."""
    (family, kind, protocol, _, address), *others = addresses
    try:
        with ExitStack() as on_error:
            raw = on_error.enter_context(socket.socket(family, kind, protocol))
            raw.settimeout(timeout)
            raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            raw.connect(address)
            on_error.pop_all()
            return raw
    except OSError:
        if not others:
            raise
    return _connect(others, timeout)


def _guard(name: str, value: _T | EllipsisType) -> _T | None:
    """Returns None if it was omitted. A given None mostly comes from a read that found nothing."""
    if value is None:
        raise ValueError(f"{name} is None, so it would not guard the write: omit it for no guard")
    return None if isinstance(value, EllipsisType) else value


def _context_header(context: str | EllipsisType) -> dict[str, str]:
    return {} if (token := _guard("context", context)) is None else {"KV-Context": token}


def _bounds(minimum: int | EllipsisType, maximum: int | EllipsisType) -> dict[str, int | None]:
    return {"min": _guard("minimum", minimum), "max": _guard("maximum", maximum)}


def _write(
    method: str,
    path: str,
    write_id: str | None = None,
    if_match: str | None = None,
    *,
    if_absent: bool = False,
) -> _Request:
    if write_id is not None and not re.fullmatch(r"[A-Za-z0-9._:-]{1,64}", write_id):
        raise ValueError("write_id must be 1 to 64 characters of A-Z a-z 0-9 . _ : -")
    request = _Request(method, path, write_id=write_id or uuid.uuid4().hex, unknown=bool(write_id))
    if if_match is not None:
        request.headers["If-Match"] = if_match
    if if_absent:
        request.headers["If-None-Match"] = "*"
    return request


def _classify(
    request: _Request, response: _Response, endpoint: SplitResult
) -> _Response | dict[str, Any]:
    # Some other server can return 200 too, but only a node reports a quorum, cursor or write id.
    is_feed = request.path.startswith("/v1/changes/")
    is_transaction = response.status == 200 and request.path.startswith("/v1/transaction")
    if response.status <= 300 and "KV-Quorum" in response.headers and not is_feed:
        return response
    wait = _retry_after(response.headers)
    asked = {"retryAfterMs": round(wait * 1000)} if wait > 0 else {}
    with suppress(ValueError):
        match json.loads(response.body):
            case {"changes": list(), "cursor": str(), "current": bool()} if is_feed:
                return response
            case {"writeId": str()} | {"results": list()} if is_transaction:
                return response
            case {"code": str(), "outcome": "not-applied" | "unknown"} as problem:
                if response.status >= 400:
                    return {**asked, **problem}
    detail = f"{endpoint.netloc}: unexpected response {response.status} {response.body[:120]!r}"
    if response.status != 429 and response.status < 502:
        return _problem("answer-invalid", detail)
    advice = f"; retry after {wait:g} s" if asked else ""
    return {**_problem("gateway-unavailable", detail + advice), **asked}


def _is_worth_keeping(response: _Response, result: _Response | dict[str, Any]) -> bool:
    """Whether the server is healthy, and the right one. If not, its name is looked up again."""
    if isinstance(result, _Response):
        return True
    return response.status < 500 and "outcome" in result and result["code"] != "bucket-read-only"


def _retry_after(headers: HTTPMessage) -> float:
    """The seconds in a Retry-After header (RFC 9110, 10.2.3); 0 or less if it is not valid."""
    text = str(headers.get("Retry-After", "")).strip()
    if re.fullmatch(r"[0-9]+(\.[0-9]+)?", text):
        return min(float(text), 1e12)
    with suppress(ValueError, OverflowError):
        if date := parsedate_tz(text):
            # A date refers to the gateway's clock, which may differ from this machine's.
            sent = parsedate_tz(str(headers.get("Date", "")))
            return mktime_tz(date) - (mktime_tz(sent) if sent else time.time())
    return 0


def _parse_endpoint(url: str) -> SplitResult:
    endpoint = urlsplit(url.strip())
    if (
        not re.fullmatch(r"https?://[\w.:\[\]-]+/?", url.strip())
        or not endpoint.hostname
        or endpoint.port == 0
    ):
        raise ValueError("an endpoint must be http://HOST:PORT or https://HOST:PORT")
    return endpoint


def _name(item: dict[str, str], kind: str) -> str | bytes:
    # Keys and prefixes use unpadded base64url, and values use standard base64.
    return item[kind] if kind in item else base64.urlsafe_b64decode(item[f"{kind}64"] + "==")


def _parse_change(item: dict[str, Any], merge: _Merge | None) -> Change:
    key = _name(item, "key")
    if item.get("deleted") or item.get("expired"):
        return Change(key, None, item.get("etag"))
    if "siblings" not in item:
        return Change(key, _value(item), item.get("etag"))
    if merge is None:
        raise _siblings_error(key, "pass changes() a merge function")
    return Change(key, _bytes(merge(_sibling_values(item["siblings"]))), item.get("etag"))


def _sibling_values(siblings: list[dict[str, str]]) -> tuple[bytes, ...]:
    return tuple(base64.b64decode(sibling["value"]) for sibling in siblings)


def _value(item: dict[str, str]) -> bytes:
    return item["value"].encode() if "value" in item else base64.b64decode(item["value64"])


def _content_type(value: object) -> str:
    return "text/plain; charset=utf-8" if isinstance(value, str) else _BINARY


def _siblings_error(key: str | bytes, advice: str) -> QuorateError:
    detail = f"a key has siblings: {advice}"
    return QuorateError({"code": "bucket-mode-unfit", "detail": detail, "key": key})


def _problem(code: str, detail: str) -> dict[str, Any]:
    return {"code": code, "detail": detail, "retry": "after"}


def _bytes(data: str | bytes | bytearray | memoryview) -> bytes:
    """Copies a mutable buffer, which another thread may change before a retry."""
    if not isinstance(data, str | bytes | bytearray | memoryview):
        raise TypeError(f"keys and values must be str or bytes, not {type(data).__name__}")
    return data.encode() if isinstance(data, str) else bytes(data)
