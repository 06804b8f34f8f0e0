import type { ErrorCode } from "./errors.ts";

interface ErrorDoc {
  readonly title: string;
  /** One paragraph: what the error means and what to do. */
  readonly doc: string;
}

/**
 * The title and explanation of each error code, used by nodes, `kv` and docs/errors.md. They are separate from ERRORS so
 * that the client bundle does not include them.
 */
export const ERROR_DOCS: Readonly<Record<ErrorCode, ErrorDoc>> = {
  "request-invalid": {
    title: "The request is malformed",
    doc: "The request line, path, headers or body are malformed. The detail names the part.",
  },
  "bucket-name-invalid": {
    title: "The bucket name is invalid",
    doc: "A bucket name has 1 to 63 characters from `a-z 0-9 . _ -` and starts with a letter or digit.",
  },
  "bucket-property-invalid": {
    title: "The bucket property is invalid",
    doc: "The property is unknown, its value has the wrong type or is out of range, or it conflicts with another property, the cluster, a mirror or a rebalance: `r` and `w` are at most `n`, and `n` is at most the number of members. The bucket `default` cannot be removed.",
  },
  "key-invalid": {
    title: "The key is invalid",
    doc: "A key has 1 to 1,024 bytes. On `/v1/kv` it is percent-encoded. A key with a NUL byte or a path segment `.` or `..` must be sent as base64url on `/v1/kv64`, because proxies and URL libraries rewrite those. To list a bucket, add a parameter such as `?prefix=`.",
  },
  "parameter-invalid": {
    title: "A query parameter is unknown or out of range",
    doc: "Unknown parameters are rejected, not ignored. `r` and `w` accept 1 to n, `one`, `quorum` or `all`; `timeout` accepts 1 to 999,999,999 whole milliseconds; `durability` accepts `sync` or `async`; `limit` accepts 1 to 1,000.",
  },
  "header-invalid": {
    title: "A KV header is unknown or malformed",
    doc: "The detail names the header that is malformed, missing or unsupported. The API rejects an unknown `KV-…` header, so that a client cannot rely on a guarantee that the node does not provide.",
  },
  "digest-unmet": {
    title: "The body does not match its digest",
    doc: "The body was corrupted in transit, or `Content-Digest`, `Repr-Digest` or `Content-MD5` was computed over other bytes. These digests cover the bytes as sent, after any compression. Retry the request; if it fails again, check how the digest is computed.",
  },
  "operation-skipped": {
    title: "The operation of the batch was skipped",
    doc: "A batch runs the operations on one key in their order. An earlier one failed or used up the timeout, so this one was not started. Send the failed operation again, followed by the skipped ones.",
  },
  "route-not-found": {
    title: "The route does not exist",
    doc: "Check the path. Keys are under `/v1/kv/{bucket}/{key}` and `/v1/kv64/{bucket}/{base64url}`.",
  },
  "bucket-not-found": {
    title: "The bucket does not exist",
    doc: "List the buckets with `GET /v1/buckets` or `kv bucket ls`. The bucket `default` always exists.",
  },
  "key-not-found": {
    title: "The key has no value",
    doc: "On the replicas that responded, the key is absent, deleted or expired, or the sibling that `?version=` names does not exist. `deleted: true` means that a tombstone was found: the key was deleted by the write that `writeId` names.",
  },
  "method-not-allowed": {
    title: "The method is not allowed on this route",
    doc: "The `Allow` header lists the allowed methods.",
  },
  "request-timeout": {
    title: "The request did not arrive in time",
    doc: "The client sent its headers or body too slowly, so the node closed the connection. Retry the request.",
  },
  "member-not-found": {
    title: "The member does not exist",
    doc: "List the members with `kv member ls`. A node that has been removed is no longer a member.",
  },
  "members-refused": {
    title: "The membership change was rejected",
    doc: "The detail gives the cause, for example: a bucket needs more members than would remain, no majority would remain, a member declared dead is still connected, the id or address is already in use, or another node responds at the address. `kv plan show` shows the progress of a rebalance.",
  },
  "users-refused": {
    title: "The change conflicts with the users",
    doc: "The detail gives the cause. A cluster with users needs a secret, and an operator who can log in. A bucket cannot be removed while it is granted to a user. Grants with a prefix need the upgrade to 0.13.0 to be final. `kv user ls` lists the users.",
  },
  "users-changed": {
    title: "The users have changed since they were read",
    doc: "Read them again, and repeat the change with the new `revision`. `kv user` and the client's `admin.changeUser` do that automatically.",
  },
  "user-exists": {
    title: "The name is taken by another user",
    doc: "The client's `admin.addUser` never replaces a user. If an earlier call added it and its token was lost, call `admin.changeUser` with `newToken`.",
  },
  "user-not-found": {
    title: "The cluster stores no such user",
    doc: "The client's `admin.changeUser` and `admin.removeUser` need an existing user. `kv user ls` lists the users.",
  },
  "data-at-stake": {
    title: "Acknowledged writes may be lost",
    doc: "For some keys, the change removes W or more replicas as dead, so writes that only those replicas acknowledged would be lost. The detail names up to eight buckets and how many of the 256 partitions are affected. Restart one of those nodes if you can; otherwise confirm the loss with `--accept-data-loss`. While partitions that lost all their replicas are moving, a new plan is rejected too: wait until the current rebalance has finished.",
  },
  "dev-failed": {
    title: "The kv dev action failed",
    doc: "The detail gives the cause, for example: the node is not running, was started manually, exited during startup, or is the last running node. If `kv dev` is suspended by Ctrl-Z, type `fg` in its terminal to resume it.",
  },
  "profile-in-progress": {
    title: "The node is already being profiled",
    doc: "A node records one CPU or heap profile at a time. Wait until the other one ends, which takes at most 10 minutes, or interrupt the command that requested it. The node's log line `a profile was started` gives its user and length.",
  },
  "upgrade-incomplete": {
    title: "The upgrade is not finalised",
    doc: "The request needs a finalised upgrade, or the upgrade cannot be finalised yet: all members must be connected and run the new release, with no rebalance in progress. `kv upgrade status` shows what is missing.",
  },
  "bucket-exists": {
    title: "The bucket exists with different properties",
    doc: "Use `kv bucket set` to change an existing bucket. `mode` and `partitionSegments` never change: omit them, or choose another name. A delayed change also gets this error if the bucket may have been created again since; repeat it only if it is meant for the new bucket.",
  },
  "bucket-removed": {
    title: "The bucket was removed",
    doc: "The name is reserved until every member has deleted the bucket's keys, normally for seconds. The detail says what is missing. Retry later, or choose another name.",
  },
  "bucket-read-only": {
    title: "The bucket is a read-only mirror",
    doc: "For example, this site is a mirror's target, is being demoted, or has diverged from its peer. Such a site also refuses reads of `strong` keys, unless it is a target with `kv mirror set --stale-reads allow`. Send writes to the mirror's other site. If that site is lost, `kv mirror promote BUCKET --force` makes a target with a complete copy writable. `outcome` is `unknown` if the write, or an earlier attempt, may have been applied before the bucket became read-only.",
  },
  "bucket-not-ready": {
    title: "The mirror's initial copy is incomplete",
    doc: "This site is still copying the bucket from its peer, so existing keys would appear absent. Use the site that the detail names until `kv mirror status` shows the state `active`.",
  },
  "mirror-not-found": {
    title: "The mirror does not exist",
    doc: "List this site's mirrors with `GET /v1/mirrors` or `kv mirror status`. A mirror must be added at both sites with `kv mirror add`.",
  },
  "mirror-refused": {
    title: "The request conflicts with the state of a mirror",
    doc: "The detail gives the cause. For example, the action is not possible in the mirror's current role or state, the bucket has a different mode at each site, or a bucket that you want to remove still has a mirror. Check `kv mirror status` at both sites.",
  },
  "mirror-peer-failed": {
    title: "The request to the mirror's other site failed",
    doc: "The detail names each URL and why it failed. Check that this site's nodes can reach the peer's client port, that `--mirror-tokens` has a reader's token for that URL, and that `--mirror-ca` has the peer's CA. Then retry.",
  },
  "too-many-buckets": {
    title: "The cluster has reached its bucket limit",
    doc: "A cluster has at most 4,096 buckets. Remove an unused bucket, or put several tenants in one bucket with a key prefix for each. If a removal gets this error, too many removed buckets are still being deleted: retry later.",
  },
  "bucket-mode-unfit": {
    title: "The bucket's mode does not support this",
    doc: "Touch, increment, transactions, atomic reads, locks, elections and discovery require `mode` `strong`. A causal context and `?version=` require `mode` `siblings`. The client's `update` requires `siblings` or `strong`. A `strong` bucket always uses a majority, so it does not accept `r`, `w` or `durability`. The mode is set when a bucket is created.",
  },
  "conditional-needs-strong-bucket": {
    title: "The condition is not supported here",
    doc: "`If-Match` and `If-None-Match` on a write require a single key in a bucket with `mode` `strong`. Other modes reject them because they cannot compare and write atomically. No mode supports `If-Unmodified-Since`, or `If-Match` on a read.",
  },
  "condition-unmet": {
    title: "The write's precondition failed",
    doc: "The key's ETag is not listed in `If-Match`, or is excluded by `If-None-Match` (`--if-absent`). `etag`, if present, is the key's current ETag. This attempt wrote nothing: read the key again before you retry. `outcome` is `unknown` if an earlier attempt got no response and may still be applied. With `wait`, the key still had a value when the timeout passed: send the request again. If `reason` is `superseded`, an earlier attempt was applied and its version has since expired or been replaced: use a new write id. In a transaction, `index`, `bucket` and `key` (or `key64`) name the operation, and no attempt has written anything.",
  },
  contention: {
    title: "The update conflicted with concurrent writes",
    doc: "The client's `update` and `transact` write only if what they read has not changed in between. Other writes kept coming first until `timeoutMs` or `roundsMax` was reached, so nothing was written. Retry, raise those limits, or spread the writes over several keys.",
  },
  "lock-held": {
    title: "The lock was not acquired",
    doc: "The key had another holder, and the caller's wait (`timeoutMs`, `--wait`), if any, has ended. If `outcome` is `unknown`, the caller's own write may hold it until it expires. Try again, or read the key to see who holds it.",
  },
  "lease-lost": {
    title: "The holder must stop",
    doc: "A renewal was rejected or not confirmed in time, the key was deleted or replaced, or the client was closed. Another holder may start soon. Stop the work, and acquire the lock again. If it happens without an outage, raise `ttlSeconds` (`--ttl`) above the process's longest pause.",
  },
  "copy-stale": {
    title: "The live copy may be out of date",
    doc: "The client's live copy is not complete yet, was last confirmed longer ago than its `staleMsMax`, or is closed. Await its `ready` before the first read. An open copy catches up by itself, and its `status` says what it is waiting for.",
  },
  "copy-too-large": {
    title: "The live copy has outgrown its limit",
    doc: "Its keys and values, with 512 bytes extra for each key, exceed `bytesMax` (default 64 MiB), so the copy has ended. Create a new one with a higher `bytesMax` or a longer `prefix`.",
  },
  "value-too-large": {
    title: "The value is too large",
    doc: "The limit is the bucket's `valueBytesMax` (default 1 MiB), or 16 KiB for a write with `wait` and for the client's locks, elections and registrations. The proxy also returns this for a batch or transaction above 4 MiB. Split the value, or store it elsewhere and keep a reference to it here.",
  },
  "batch-too-large": {
    title: "The batch is too large",
    doc: "A batch has at most 256 operations and a body of at most 4 MiB. If the entire batch is rejected, none of its operations was started. If a single read in a batch has this error, earlier values filled the 8 MiB response: read that key separately or in the next batch. A transaction or atomic read has at most 100 keys. A transaction writes at most 1 MiB of values, and an atomic read returns at most 8 MiB.",
  },
  "uri-too-long": {
    title: "The URL is too long",
    doc: "Path and query together are limited to 8 KiB, which is enough for the longest key or prefix, fully percent-encoded, plus a cursor.",
  },
  overloaded: {
    title: "The node is overloaded",
    doc: "The node, a generated proxy (`--requests-max`) or the client (`waitingMax`) applied backpressure, or the request timed out in a queue, for example while transactions held its key or a backup paused writes. Retry after a pause (`Retry-After`, if present), or try another node.",
  },
  "rate-limited": {
    title: "The user has exceeded its rate limit",
    doc: "The user sent this node more operations than its `requestsPerSecond` allows, or a gateway sent 429. Each item of a batch and each key of a transaction counts. Retry after `Retry-After`. `kv user set` changes a user's limit.",
  },
  "context-invalid": {
    title: "The causal context does not belong to this key",
    doc: "`KV-Context` must be copied unchanged from a response for the same bucket and key. Read the key and merge again. Other causes: another cluster with the same name issued it, or the cluster secret was replaced.",
  },
  "cursor-invalid": {
    title: "The cursor belongs to another request",
    doc: "The `cursor` of a listing and the `since` of a change feed (except `now`) must be copied unchanged from an earlier response for the same bucket, prefix and direction. Start again without it. Other causes for a listing: another cluster with the same name issued it, or the cluster secret was replaced.",
  },
  "changes-off": {
    title: "The change feed is disabled for this bucket",
    doc: "Nodes log changes only for buckets whose property `changes` is `on`, because the log makes writes more expensive. Enable it with `kv bucket set NAME --changes on`. Subscribers then start with an initial snapshot of all keys.",
  },
  "cursor-too-old": {
    title: "The change feed cannot resume from this cursor",
    doc: "Discard your copy of the bucket and subscribe without a cursor. A cursor expires after slightly less than `deletesKeptSeconds` (seven days by default), when the feed is turned off or that property is raised, and after a rebuild of the cluster or a forced failover.",
  },
  "history-off": {
    title: "The bucket keeps no history",
    doc: "A history keeps deleted values, so it is off by default. Turn it on with `kv bucket set NAME --history 7d`. It covers the moments from then on.",
  },
  "history-not-covered": {
    title: "The history does not cover this moment",
    doc: "Use the moment in `earliest` or a later one, or restore from a backup. The history begins when it was turned on, reaches back `historySeconds`, and ends at a purge. A full disk or the loss of several disks can also leave a gap in that of one key.",
  },
  "session-invalid": {
    title: "The session does not belong to this cluster",
    doc: "`KV-Session` must be `new`, or copied unchanged from the session's last response. Start a new session. Other causes: another cluster with the same name issued it (for example before a rebuild from a backup), or the cluster secret was replaced.",
  },
  "context-required": {
    title: "Writes to this bucket need a causal context",
    doc: "A delete in a `siblings` bucket needs a causal context, unless `blindWrites` is `overwrite`. With `refuse`, a put needs one too. Read the key and send the response's `KV-Context` with the write. A 404 response also has one. For `kv put`, pass the `context` of `kv get -o json` to `--causal-context`.",
  },
  "context-too-large": {
    title: "The key was written by too many actors",
    doc: "The key's version vector would have more than 16,384 actors. The key accepts writes again once tombstone garbage collection has pruned them. `kv status` shows what holds that back.",
  },
  "too-many-siblings": {
    title: "Too many siblings for one key",
    doc: "The write would leave more than `siblingsMax` siblings, or too many versions or bytes in total. `siblings` lists those that the write does not supersede. Read the key, merge its siblings, and write the result with the `KV-Context` of that read.",
  },
  "counter-limit": {
    title: "The increment would cross a bound",
    doc: "The result would be below `min` or above `max`, so the counter is unchanged. `value`, if present, is its current value. Outside transactions, `expiresAt` is present if the counter has a TTL: a rate limiter's window ends then. In a transaction, `index`, `bucket` and `key` (or `key64`) name the operation, and no attempt has written anything.",
  },
  "counter-overflow": {
    title: "The counter would overflow",
    doc: "A counter holds an integer from -9007199254740991 to 9007199254740991 (2^53 - 1). The result would be outside that range, so the counter is unchanged. Reset it with a PUT or DELETE. In a transaction, `index`, `bucket` and `key` (or `key64`) name the operation, and no attempt has written anything.",
  },
  "not-a-counter": {
    title: "The key's value is not an integer",
    doc: "An increment needs a key that is absent or holds a decimal integer, such as `42` or `-7`, of at most 2^53 - 1 and without a `Content-Encoding`. The value is unchanged. Use another key, or replace the value with a PUT. In a transaction, `index`, `bucket` and `key` (or `key64`) name the operation, and no attempt has written anything.",
  },
  "increment-unknown": {
    title: "The increment may already have been counted",
    doc: "Neither the counter's write-id window nor the replicas' write histories show whether the increment was already applied, or the key can record no more retries. It was not applied again. Do not wait for the histories to recover: a retry more than 10 minutes after its first attempt may count twice. Send the increment under a new write id only if counting it twice is better than losing it. If a new write id was sent as a retry, send it as a first attempt: with `KV-Attempt: 1`, `isRetry: false` in the client, or `kv incr --new-write-id`.",
  },
  "write-id-reused": {
    title: "A write id was reused",
    doc: "A recent write of the key had this `Idempotency-Key` or `KV-Write-Id` but different content (value, content headers, TTL, operation or operands). The write id is an idempotency key: generate a new one for each logical write, and reuse it only for retries. A transaction with other operations or other ETags needs a new id too.",
  },
  "headers-too-large": {
    title: "The request headers are too large",
    doc: "A node accepts at most 16 KiB of headers in total. Behind nginx, each header is also limited to 8 KiB.",
  },
  internal: {
    title: "Internal error",
    doc: "A node hit a bug. Search the log of the node that responded for this request id, and also the log of any node that the detail names. Please report what you find.",
  },
  "write-unavailable": {
    title: "Too few replicas for this write",
    doc: "No replica applied this attempt, so it will never become visible; or the cluster is too slow for a lock's TTL. Retry after a pause, and check the members with `kv status`. Unless the bucket is `strong`, a lower `w` may succeed; but while R + W > N, a write also needs the bucket's R replicas.",
  },
  "read-unavailable": {
    title: "Too few replicas for this read",
    doc: "Too few replicas could respond, or an atomic read could not lock keys that kept changing. A listing fails instead of returning an incomplete page. Retry after a pause, and check the members with `kv status`.",
  },
  "read-unconfirmed": {
    title: "The newest version could not be confirmed",
    doc: "The node could not store the newest version on enough replicas, or read the outcome of a transaction that is writing the key. It returns no version, because a later read might then return an older one. After a timeout, the status may be 504. Retry after a pause.",
  },
  "starting-or-draining": {
    title: "This node cannot serve requests now",
    doc: "Try another node. The field `reason` gives the cause. `starting`: the node has not yet reached its cluster, or is checking a mirror after an absence. `draining`: it is shutting down. `left-cluster`: it is no longer a member. `unprotected`: it lacks the members' authentication. `no-majority`: its configuration lease has expired because it has no contact with a majority of members. `config-stale`: it lacks the current cluster configuration, or a new rebalance overtook the request. `peers-outdated`: its `--peers` lists no reachable current member. `paused`: the request was delayed while the cluster configuration changed. `other-cluster`: it does not belong to the cluster that the header `Quorate-Cluster` names. `reason` is absent if the node relays the error of another node, and later releases may add values.",
  },
  "members-missing": {
    title: "The change cannot be completed yet",
    doc: "Changing buckets or members needs a majority of the members, and the previous change must be in effect. Nothing was changed. Start the members that are down, free space on full disks, or wait; then retry. `kv status` shows which applies.",
  },
  "change-unknown": {
    title: "The change is not confirmed yet",
    doc: "The bucket or membership change was sent but not confirmed, so its outcome is unknown. Retry the same change: this is idempotent, but a member's finished removal returns `member-not-found`.",
  },
  "clock-unsafe": {
    title: "The node's clock skew is too large",
    doc: "This node's clock differs from the clocks of most members by more than `clockOffsetMaxMs`, so it coordinates no reads or writes. Try another node, and correct this node's clock (the detail gives the offset). The node then resumes automatically within a second.",
  },
  "cut-off": {
    title: "The node is isolated from the cluster",
    doc: "Only `/readyz` returns this, so that load balancers send clients elsewhere. The node is partitioned from most members, which may be serving without it. The detail gives the status of each. If they reject the node, correct its secret, `--cluster-id` or `--peers`, as the detail says. Otherwise check its network, and that the `--peers` lists have the current peer addresses. The node becomes ready automatically when it reconnects.",
  },
  "write-unknown": {
    title: "The write may or may not become visible",
    doc: "The write was not confirmed, but a replica may have applied it or an earlier attempt. A transaction may have committed, and then all of its writes take effect. Retry with the same `KV-Write-Id`.",
  },
  "read-timeout": {
    title: "Too few replicas responded in time",
    doc: "The request timed out before enough replicas responded, so the node cannot determine whether the key has a value. Retry after a pause, or with a longer `timeout`.",
  },
  "no-space": {
    title: "Too few replicas have space for this write",
    doc: "No replica applied the write, and a node rejected it because its disk is short of space or inodes. Most reads still work, and so do deletes while the disk has room for a compaction. `kv status` names the node and says what to free. Delete keys or free other space on its disk; it then accepts writes again automatically. If a delete still gets this error after earlier deletes have been compacted, free other space first.",
  },
  "quota-exceeded": {
    title: "The bucket has reached its size quota",
    doc: "Delete keys, wait for values to expire, or raise the quota with `kv bucket set NAME --quota-bytes N`. Reads, deletes, writes that add no bytes and a few new locks still work. A transaction is rejected if it creates or enlarges any key, even if it deletes others.",
  },
  "gateway-unavailable": {
    title: "No node could be reached",
    doc: "The proxy in front of the nodes (nginx, HAProxy) returns this error. It could not connect to a node, or lost the response. An attempt may have reached a replica, so retry a write with the same `KV-Write-Id`.",
  },
  unauthenticated: {
    title: "Authentication is required",
    doc: "This route serves only authenticated users; the detail says what is missing. Send your token as `Authorization: Bearer TOKEN`, or as the password of Basic authentication; `kv` reads it from `--token-file` (`KV_TOKEN_FILE`). Without that header, a client certificate works if the node verifies it and its common name is a user name.",
  },
  forbidden: {
    title: "The request is not allowed",
    doc: "If the detail names your user, that user lacks the role or grant that the request needs; `kv user check` shows what it may do. A listing or change feed must stay within one grant, and `prefixes` lists those of the bucket. A node with `--tls-clients verified` requires a certificate signed by the CA in its `--tls-ca`: pass one with `--cert` and `--key` (`KV_CERT`, `KV_KEY`). A cross-origin browser write needs its origin in `--cors-origins`. If the detail names a host name, add it to `--public-names`, or require authentication. Any other 401 or 403 comes from a node's peer port or from a proxy: use the client port, or check the proxy's rules.",
  },
  "gateway-timeout": {
    title: "No node responded in time",
    doc: "The proxy in front of the nodes (nginx, HAProxy) returns this error: a node accepted the request but did not respond in time. A write may still become visible, so retry it with the same `KV-Write-Id`.",
  },
  unreachable: {
    title: "No endpoint could be reached",
    doc: "The client could not reach any of its endpoints. A write was never sent, unless `outcome` is `unknown`; a read got no response. Check that a node is running and that `--endpoints` (or `KV_ENDPOINTS`) names its client port, with `https://` if the node has a certificate.",
  },
  "certificate-untrusted": {
    title: "The endpoint's certificate is not trusted",
    doc: "The client closed the connection before sending the request. Pass the CA that signed the nodes' certificates with `--ca` (`KV_CA`). If the detail mentions the host name or a date, the node needs a new certificate: `kv cert renew DIR` renews it, and `kv init DIR --replace ID --names HOST` adds a name.",
  },
  "answer-invalid": {
    title: "The response is invalid",
    doc: "Another service is listening at the endpoint, a proxy returned its own error, or the node is newer than this client. If the detail names a wait, retry after that. Otherwise check `--endpoints` (or `KV_ENDPOINTS`).",
  },
  "option-invalid": {
    title: "An option is missing or invalid",
    doc: "The detail names the option, or says what is wrong with its file. `docs/options.md` lists the options of a node, `kv config show` those of `kv`.",
  },
  "secret-required": {
    title: "The peer port needs a secret",
    doc: "Anyone who can reach an unprotected peer port can write any record. A secret is therefore required if the peer port listens beyond loopback, or if the node authenticates its clients. Generate one with `openssl rand -hex 32` and pass it to every node with `--secret-file` or `KV_SECRET`. Nodes with and without a secret reject each other, so restart all nodes together. `--secret-former none` allows a rolling restart, but only on loopback and without client authentication.",
  },
  "directory-in-use": {
    title: "Another process is using the data directory",
    doc: "Only one running node can use a data directory. Stop the other process first.",
  },
  "directory-refused": {
    title: "The data directory does not match this node or its options",
    doc: "The detail gives the cause: the directory belongs to another node or cluster, a later release has written it in a format that this one cannot read, its buckets need more members than `--peers` lists, its keys were placed on a different set of members or by a release that places them differently, or its node has left the cluster. No data was changed. Check `--data`, `--id`, `--peers` and `--cluster-id`.",
  },
  "directory-damaged": {
    title: "The data directory cannot be opened",
    doc: "If a running node found the corruption, start it again: it salvages the database automatically and resyncs. At startup, this error means that the salvage was not possible, and the detail gives the cause: the database does not identify its node (if it is this node's, start once with `--salvage true`), the new copy is corrupt too, or too many corrupt databases are already kept. Otherwise move the data directory aside and start with an empty one: the node resyncs from the other replicas. Keep the old directory, which may have the only copy of a write if another node is down or resyncing, or a bucket has N=1 or W=1.",
  },
  "directory-unusable": {
    title: "The data directory cannot be used",
    doc: "The operating system reported an error: the path is not a directory, the node's user has no write permission, the file system is read-only, or the disk is failing. The detail quotes the system's message. Check `--data`, its owner and the disk.",
  },
  "disk-full": {
    title: "The disk is too full to open the data directory",
    doc: "LevelDB needs free space even to open an unchanged database, and the salvage of a corrupt one needs more: the message says how much. No data is lost: free some space on the disk that holds `--data` and restart the node. Do not delete `db.damaged` or `db.moved`, which each have part of the records.",
  },
  "address-in-use": {
    title: "The address is in use",
    doc: "Something already listens on `--listen` or `--peer-listen`, an outgoing connection is using the port, or `kv dev` may not bind it. The detail says which. Free the port or choose another.",
  },
};
