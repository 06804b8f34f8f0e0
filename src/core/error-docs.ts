import type { ErrorCode } from "./errors.ts";

interface ErrorDoc {
  readonly title: string;
  /** One paragraph: what the error means and what to do. */
  readonly doc: string;
}

/**
 * What nodes, `kv` and docs/errors.md tell people about each error. It stands apart from ERRORS because the client
 * needs none of it.
 */
export const ERROR_DOCS: Readonly<Record<ErrorCode, ErrorDoc>> = {
  "request-invalid": {
    title: "The request cannot be understood",
    doc: "The request line, path or body is malformed. The detail names the part.",
  },
  "bucket-name-invalid": {
    title: "The bucket name is invalid",
    doc: "Bucket names are 1 to 63 of `a-z 0-9 . _ -` and begin with a letter or digit.",
  },
  "bucket-property-invalid": {
    title: "The bucket property is invalid",
    doc: "The property is unknown, its value has the wrong type or is out of range, or it conflicts with another property or with the cluster: `r` and `w` are at most `n`, and `n` is at most the number of members. The detail names the property.",
  },
  "key-invalid": {
    title: "This key is invalid",
    doc: "A key is 1 to 1,024 bytes. On `/v1/kv` it is percent-encoded; path segments `.` and `..` and NUL bytes can only be written as base64url on `/v1/kv64`, because proxies and URL libraries rewrite them.",
  },
  "parameter-invalid": {
    title: "A query parameter is unknown or out of range",
    doc: "An unknown parameter is refused rather than ignored. `r` and `w` take 1 to n, `one`, `quorum` or `all`; `timeout` takes whole milliseconds from 1; `durability` takes `sync` or `async`; `limit` takes 1 to 1,000.",
  },
  "header-invalid": {
    title: "A KV header is unknown or malformed",
    doc: "A `KV-…` request header that this version does not know is refused rather than ignored, so that nobody relies on a promise that is not kept.",
  },
  "digest-unmet": {
    title: "The body is not the one that its digest was made of",
    doc: "The body was damaged on its way, or `Content-Digest`, `Repr-Digest` or `Content-MD5` was made of other bytes. They count the bytes as they are sent, after any compression. Send the request again; if that does not help, look at how the digest is made.",
  },
  "route-not-found": {
    title: "There is no such route",
    doc: "Keys live under `/v1/kv/{bucket}/{key}` and `/v1/kv64/{bucket}/{base64url}`.",
  },
  "bucket-not-found": {
    title: "There is no such bucket",
    doc: "`GET /v1/buckets` or `kv bucket ls` lists those that exist; `default` always does.",
  },
  "key-not-found": {
    title: "The key has no value",
    doc: "R replicas answered and none holds a value. `deleted: true` says that a tombstone is known: the key existed and was deleted, by the write that `writeId` names.",
  },
  "method-not-allowed": {
    title: "This route does not take this method",
    doc: "The `Allow` header lists the methods that it takes.",
  },
  "request-timeout": {
    title: "The request did not arrive in time",
    doc: "The client sent its headers or body too slowly, so the node closed the connection.",
  },
  "member-not-found": {
    title: "There is no such member",
    doc: "`kv member ls` lists the members. A member that was just removed is no longer one.",
  },
  "members-refused": {
    title: "This change of the members is refused",
    doc: "The detail says why: a bucket needs more members than would be left, no majority would be left, the id or the address is taken, another node responds at the address, or another change is under way while release 0.2.0 may still run. `kv plan show` tells how far a change is, and `kv plan cancel` takes it back until its end.",
  },
  "data-at-stake": {
    title: "Acknowledged writes may be lost",
    doc: "Of some keys, as many replicas as acknowledge a write are to be removed as dead. What they alone have would be lost; the detail says of which buckets, and in how many of the 256 partitions. Start one of these nodes again if you can. If you cannot, confirm the loss with `--accept-data-loss`. While such keys move, no other plan can begin for the same reason: wait until the present one has ended.",
  },
  "dev-failed": {
    title: "The command kv dev could not do this",
    doc: "The detail says why: the node does not run, somebody has started it by hand, it ended while it started, or it is the last one that runs. `kv dev` can do nothing while Ctrl-Z has stopped it: type `fg` in its terminal.",
  },
  "upgrade-incomplete": {
    title: "The upgrade is not final",
    doc: "Once an upgrade is final, no member can go back to the release before it. So all members have to run the new release and be connected, and none may be joining or leaving; the detail says what is missing. Until then the cluster makes no change that an earlier release does not know: plans, weights and another N came with 0.3.0, buckets whose changes can be followed with 0.4.0. `kv upgrade status` shows how far it is.",
  },
  "bucket-exists": {
    title: "The bucket exists with other properties",
    doc: "`mode` is fixed when a bucket is created, and `n` until the upgrade to release 0.3.0 is final. Choose another name, or leave these two out.",
  },
  "bucket-removed": {
    title: "The bucket was removed",
    doc: "Some disk may still hold the bucket's data, which would come back under the same name. Choose another name, or wait: the name is free again one or two hours after the removal, if all nodes are up and forget deletes (`--forget-after-ms`), and not before an upgrade from release 0.1.0 is final.",
  },
  "too-many-buckets": {
    title: "The cluster has as many buckets as it can have",
    doc: "A cluster has at most 4,096 buckets. Remove one that is no longer needed, or keep several tenants in one bucket, each behind a prefix of its own.",
  },
  "bucket-mode-unfit": {
    title: "The bucket's mode does not support this",
    doc: "A causal context and `?version=` need a bucket that keeps concurrent writes: `mode` `siblings`. The client's `update` needs `siblings` or `strong`. In a `strong` bucket a majority decides each request, so `r`, `w` and `durability` cannot be chosen. The mode is chosen when a bucket is created.",
  },
  "conditional-needs-strong-bucket": {
    title: "The condition is not supported here",
    doc: "`If-Match` and `If-None-Match` on a write need a linearizable bucket: `mode` `strong`, which is chosen when a bucket is created. Other buckets refuse them, because they cannot check and write in one step. No bucket takes `If-Unmodified-Since`, or `If-Match` on a read.",
  },
  "condition-unmet": {
    title: "The condition of the write does not hold",
    doc: "The key does not have an ETag that `If-Match` names, or it has one that `If-None-Match` (`--if-absent`) rules out. `etag` is the key's present ETag; if it is missing, the key has no value. This attempt wrote nothing: read the key and decide again. `outcome` is `unknown` if an earlier attempt got no answer and may still be applied.",
  },
  contention: {
    title: "Others were always quicker to write the key",
    doc: "The client's `update` reads a key, merges and writes only if nobody else has written meanwhile. That happened in each round until its `timeoutMs` or `roundsMax` was over, so nothing was written. Call it again, give it more time, or spread what is written so often over several keys.",
  },
  "value-too-large": {
    title: "The value is too large",
    doc: "The bucket's `valueBytesMax` (1 MiB unless set) is the limit. Split the value, or store it elsewhere and keep its address here.",
  },
  "batch-too-large": {
    title: "The batch is too large",
    doc: "A batch may have at most 256 operations and a body of at most 4 MiB. If the whole batch is refused, none of its operations was begun. If one read in a batch has this error, the values before it filled the answer, which holds 8 MiB: ask for the key alone or in the next batch.",
  },
  "uri-too-long": {
    title: "The request target is too long",
    doc: "Path and query together may have 8 KiB. That fits the longest key or prefix, fully percent-encoded, together with a cursor.",
  },
  overloaded: {
    title: "The node is overloaded",
    doc: "The request was refused before any work began. Wait for `Retry-After`, or ask another node.",
  },
  "context-invalid": {
    title: "The causal context does not belong to this key",
    doc: "`KV-Context` must be copied unchanged from an answer about the same bucket and key. Read the key again and merge again. Contexts are also refused if another cluster of the same name issued them, and once the cluster's secret has been replaced.",
  },
  "cursor-invalid": {
    title: "The cursor belongs to another request",
    doc: "`cursor` of a listing, and `since` of changes, must be copied unchanged from an earlier answer about the same bucket and prefix. Begin again without it. Cursors of listings are also refused if another cluster of the same name issued them, and once the cluster's secret has been replaced.",
  },
  "changes-off": {
    title: "The changes of this bucket cannot be followed",
    doc: "Nodes remember what has changed only in buckets whose property `changes` is `on`, because it makes writes dearer. `kv bucket set NAME --changes on` turns it on. Followers then begin with all keys that are there.",
  },
  "cursor-too-old": {
    title: "Changes since this cursor may have been forgotten",
    doc: "Deletes are kept for `deletesKeptSeconds`, seven days unless the bucket says otherwise, and the follower was away for longer. Or the changes of the bucket could not be followed for a while. Or another cluster issued the cursor, for example one that was lost and rebuilt from a backup. Discard what you have of the bucket and begin anew without a cursor: the answers then begin with all keys that are there.",
  },
  "session-invalid": {
    title: "The session does not belong to this cluster",
    doc: "`KV-Session` must be `new`, or copied unchanged from the last answer in the session. Begin a new session. Sessions are also refused if another cluster of the same name issued them (for example one that was lost and rebuilt from a backup), and once the cluster's secret has been replaced.",
  },
  "context-required": {
    title: "Writes to this bucket need a causal context",
    doc: "The bucket's `blindWrites` is `refuse`. Read the key and send the answer's `KV-Context` with the write; a 404 carries one too.",
  },
  "context-too-large": {
    title: "The key was written by too many actors",
    doc: "The causal context of this key would exceed 4 KiB. Nothing can be removed from it, because superseded versions would come back. Store the value under another key.",
  },
  "too-many-siblings": {
    title: "Too many siblings for one key",
    doc: "The write would leave more than `siblingsMax` siblings, or siblings that are too large together; `siblings` lists those that it does not supersede. Read the key, merge its siblings, and write the result with the `KV-Context` of that read.",
  },
  "write-id-reused": {
    title: "The write id belongs to another write",
    doc: "One of the key's last 16 writes, at most 10 minutes ago, had this `KV-Write-Id` but different content (value, content headers or ttl, or one is a put and the other a delete). An id names one logical write: make a new one for each.",
  },
  "headers-too-large": {
    title: "The request headers are too large",
    doc: "A node takes at most 16 KiB of headers in all; behind nginx, each header may have at most 8 KiB.",
  },
  internal: {
    title: "The node has a bug",
    doc: "An invariant of the program broke. The node's log says more in the line with this request id; please report it.",
  },
  "write-unavailable": {
    title: "Too few replicas for this write",
    doc: "Every replica refused the write or was never sent it, so it is certain that the write never becomes visible. Retry after a pause, or with a smaller `w` if the data allows it.",
  },
  "read-unavailable": {
    title: "Too few replicas answered this read",
    doc: "Fewer than R replicas could answer, so the node cannot say whether the key has a value. A listing returns no page rather than an incomplete one.",
  },
  "read-unconfirmed": {
    title: "The newest version could not be confirmed",
    doc: "Replicas disagreed, and the newest version could not be written back to enough of them to guarantee that later reads see it too. The node does not return it, because a later read might then return an older one. The status is 504 if the deadline passed first.",
  },
  "starting-or-draining": {
    title: "The node is not taking requests",
    doc: "It is starting or stopping, has left the cluster, or reaches no majority of the members; the detail or `/readyz` says which. Ask another node.",
  },
  "members-missing": {
    title: "The change cannot be completed yet",
    doc: "Buckets and members change only while a majority of the members answers; in a cluster of two, and until the upgrade to release 0.3.0 is final, all have to. The detail names those that do not, or says that the previous change has yet to take effect. Nothing was changed. Start them, or wait, and send the same change again. In place of those that are gone for good, start others under their ids, with empty directories.",
  },
  "change-unknown": {
    title: "The change is not confirmed yet",
    doc: "The change of a bucket or of the members was sent, but was not confirmed in time, so it may be made or not. The detail says which nodes it waits for. Send the same change again: that completes it and does not make a second one.",
  },
  "clock-unsafe": {
    title: "The node's clock is wrong",
    doc: "The clocks of most members differ from this node's by more than `clockOffsetMaxMs`, so the node coordinates neither writes nor reads; nothing was sent. Ask another node. Correct this node's clock (the detail says by how much it is off): the node then serves again by itself within a second.",
  },
  "cut-off": {
    title: "The node is cut off from the others",
    doc: "Only `/readyz` answers this, so that load balancers send clients to other nodes. The node does not reach more members than it reaches, and those may serve without it. The detail says what it hears of each. If they refuse it, correct its secret, `--cluster-id` or `--peers`, as the detail says. Otherwise check its network, and that the `--peers` lists have the present peer addresses. It is ready again by itself once it reaches them.",
  },
  "write-unknown": {
    title: "The write may or may not become visible",
    doc: "Fewer than W replicas acknowledged the write in time, but at least one applied it or may have. Retry under the same `KV-Write-Id`.",
  },
  "read-timeout": {
    title: "Too few replicas answered in time",
    doc: "The deadline passed before R replicas answered, so the node cannot say whether the key has a value.",
  },
  "no-space": {
    title: "Too few replicas have space for this write",
    doc: "It is certain that no replica applied the write; at least one refused it because its disk is full or nearly full. Reads still work. `kv status` names the node with the full disk, which takes writes again by itself once it has space.",
  },
  "gateway-unavailable": {
    title: "No node could be reached",
    doc: "This answer comes from the proxy in front of the nodes (nginx, HAProxy). It tried several nodes (for a batch one) and could talk to none or lost the answers. An attempt may have reached a replica.",
  },
  unauthenticated: {
    title: "The node does not know who sent the request",
    doc: "A node with `--users` answers only its users; the detail says what is missing. Send your token as `Authorization: Bearer TOKEN`; `kv` reads it from `--token-file` (`KV_TOKEN_FILE`). A certificate works too if the node verifies it and its common name is the name of a user.",
  },
  forbidden: {
    title: "The request is not allowed",
    doc: "If the detail names you, the node's `--users` file does not give you the role or the bucket that the request needs. A node with `--tls-clients verified` needs a certificate signed by the authority of its `--tls-ca`: give one with `--cert` and `--key` (`KV_CERT`, `KV_KEY`). What a browser sends for a page is refused if the page is of another origin, unless `--cors-origins` names it, and if it uses a public name for a node that anybody may use, unless `--public-names` has that name. Any other 401 or 403 comes from a node's peer port or from a proxy in front: use the client port, or check the rules of the proxy.",
  },
  "gateway-timeout": {
    title: "No node answered in time",
    doc: "This answer comes from the proxy in front of the nodes (nginx, HAProxy): a node took the request but did not answer in time. A write may still become visible.",
  },
  unreachable: {
    title: "No endpoint could be reached",
    doc: "The client could talk to none of its endpoints. A write never left this process; a read got no answer. Check that a node runs and that `--endpoints` (or `KV_ENDPOINTS`) names its client port, with `https://` if the node has a certificate.",
  },
  "certificate-untrusted": {
    title: "The endpoint's certificate is not trusted",
    doc: "The client ended the connection before it sent the request. Use `--ca` (`KV_CA`) to name the authority that signs the nodes' certificates. If the detail is about the host or a date, the node needs a new certificate, one that names the host as `--endpoints` does.",
  },
  "answer-invalid": {
    title: "The answer cannot be understood",
    doc: "Something else listens at the endpoint, a proxy in between answered with an error of its own, or the node is newer than this client. The detail shows how the answer begins. Check `--endpoints` (or `KV_ENDPOINTS`).",
  },
  "option-invalid": {
    title: "An option is missing or invalid",
    doc: "The detail names the option, or says what is wrong with its file. `docs/options.md` lists the options of a node, `kv config show` those of `kv`.",
  },
  "secret-required": {
    title: "The peer port needs a secret",
    doc: "Anyone who reaches an unprotected peer port can write any record. So a peer port beyond loopback needs a secret, and so does a node that lets in only known users or verified clients. `openssl rand -hex 32` makes one. Give all nodes the same by `--secret-file` or `KV_SECRET`. Those with and without a secret refuse each other: start all at once, or first restart them one by one with `--secret-former none`.",
  },
  "directory-in-use": {
    title: "Another process uses the data directory",
    doc: "A data directory belongs to one running node. Stop the other process first.",
  },
  "directory-refused": {
    title: "The data directory does not fit this node or its options",
    doc: "The detail says why: the directory belongs to another node or cluster, a later release has used it and this one cannot read it any more, its buckets need more members than `--peers` names, its keys were placed on other members, or its node has left the cluster. Nothing in it was changed. Check `--data`, `--id`, `--peers` and `--cluster-id`.",
  },
  "directory-damaged": {
    title: "The data directory cannot be opened",
    doc: "A node that starts salvages a damaged database by itself, but this one could not be salvaged. The detail says why: the database does not say which node it belongs to (if it is this node's, start once with `--salvage true`), nothing in it can be read, or too many damaged ones are kept already. While the other replicas are whole, it is safe to start with an empty directory instead: the node copies from them what it lacks.",
  },
  "directory-unusable": {
    title: "The data directory cannot be used",
    doc: "The operating system does not let the node work there: the path is not a folder, the node's user may not write to it, the file system is mounted read-only, or the disk fails. The detail quotes the system's own message. Check `--data`, its owner and the disk.",
  },
  "disk-full": {
    title: "The disk is too full to open the data directory",
    doc: "LevelDB needs room to open even an unchanged database, and a damaged one is salvaged into a new one beside it. Nothing is lost: free some space on the disk that holds `--data` and start the node again.",
  },
  "address-in-use": {
    title: "The address is in use",
    doc: "Another process listens on `--listen` or `--peer-listen`, or an outgoing connection holds the port; the detail says which.",
  },
};
