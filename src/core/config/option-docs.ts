import type { OptionName } from "./config.ts";

/** What `kv serve --help` and docs/options.md tell people about each option. */
export const OPTION_DOCS: Readonly<Record<OptionName, string>> = {
  id: "this node's id in the peer list",
  role: "coordinator: the node takes requests but holds no keys; --peers then names the members alone, and it needs neither --id nor --data",
  listen: "address of the client port: HTTP, or only HTTPS with --tls-cert",
  peerListen:
    "address of the peer port; beyond loopback it needs a secret, and so it does with --users or --tls-clients verified",
  peers:
    "every member of the cluster, this node included; the same list on every node; once `kv member` has changed the members, the list only says where each can be reached",
  data: "data directory; each node needs its own",
  clusterId: "name of the cluster; the node refuses directories and peers of other clusters",
  secret: "secret that all members share, to prove to each other that they belong to the cluster",
  secretFile: "file that holds the shared secret, instead of --secret",
  secretFormer:
    "accepted beside --secret while the nodes get a new secret, one after another; none: they had no secret",
  secretFormerFile: "file that holds the former secret, instead of --secret-former",
  tlsCert:
    "this node's certificate (PEM, with any intermediate certificates); both ports then speak only TLS, unless --tls-optional says otherwise; like --tls-key and --tls-ca, it is read again when it changes",
  tlsKey: "private key of --tls-cert (PEM, without a passphrase)",
  tlsCa:
    "certificate of the authority (PEM, one or more) that signed the certificates of all members, and of clients that are to be verified",
  tlsClients:
    "verified: clients need a certificate signed by the authority of --tls-ca, except for /livez, /readyz, /v1/errors and the pages of the console",
  tlsOptional:
    "who may do without TLS although this node has --tls-cert, while a cluster moves to TLS or back: clients, or all, which means clients and peers; until it is none again, whoever can change what is sent can keep it from being encrypted",
  users:
    "JSON file that says who may do what on this node, made by `kv user add`; read again when it changes; without it, anybody may do anything",
  console:
    "off: the node serves neither the console at / nor the playground, which anybody may load; their pages ask for what they show like any other client",
  corsOrigins:
    "origins whose pages may use this node from a browser, such as https://app.example.com; by default none",
  publicNames:
    "public names under which browsers may ask this node itself although nobody has to log in; needed neither for programs nor behind a proxy",
  pidFile: "file that holds the node's process id while it runs, for scripts that send it signals",
  logLevel: "lowest severity that is logged: error, warn, info or debug",
  slowOperationMs:
    "operations and commits that take this long or longer are logged, with where their time went",
  requestTimeoutMs: "timeout of a request that does not set one",
  requestTimeoutMaxMs:
    "longest timeout of a request, even if it asks for more; the same on every node, because a node waits this long before it repairs data that it has lost",
  spareDelayMs:
    "longest wait for a silent replica in a read or learn round before a spare one is asked too; shorter once the 99th percentile of first answers is known to be",
  spareDelayMinMs:
    "shortest wait before a spare replica is asked, unless --spare-delay-ms is shorter still",
  operationsMax: "most client operations in flight on this node; more are refused with 429",
  backgroundRepairsMax:
    "most background read repairs under way (buckets with readRepair=background); more are left to later reads",
  clientConnectionsMax: "most open connections on the client port; more are closed at once",
  clientBytesMax:
    "memory for large values that clients are sending or have not finished receiving; while it is full, requests for more are refused with 429; an eighth of it is for values that are being written, and further ones wait",
  clientHeadersTimeoutMs:
    "longest time that the headers of a request may take to arrive, also on a new connection",
  clientRequestTimeoutMs:
    "longest time that a whole request may take to arrive; a client may leave its answers unread for this long plus --request-timeout-max-ms",
  clientIdleTimeoutMs:
    "how long an idle connection is kept open; must be longer than a proxy in front keeps its own, or the proxy uses connections that are already closed",
  commitQueueMax: "most writes that wait for a commit on this replica; more are refused",
  commitQueueBytesMax:
    "most bytes of records that wait for a commit on this replica; more are refused, unless nothing waits",
  commitBatchBytesMax:
    "most bytes of records in one commit; it takes at least one record, whatever its size",
  readQueueMax: "most reads that wait for this replica's storage; more are refused",
  recordCacheBytes: "memory for the cache of recently used records",
  diskFreeBytesMin:
    "free disk space below which clients' writes are refused; repairs go on down to a quarter of it; default: 256 MiB or a tenth of the disk, whichever is less",
  diskPollMs: "pause between two measurements of the free disk space",
  peerQueueBytesMax: "most bytes queued for one peer; further messages fail at once",
  peerInFlightMax: "most unanswered requests to one peer; more fail at once",
  peerConnectTimeoutMs: "longest time to connect to a peer, handshake included",
  peerSilenceMs:
    "how long a peer may be silent with requests unanswered before its connection is closed",
  heartbeatEveryMs: "pause between two heartbeats to a peer, with jitter",
  restAfterMs: "time without requests or news after which a member sends heartbeats more rarely",
  peerSuspectAfterMinMs:
    "shortest silence, with requests unanswered, after which a peer becomes suspect and is asked last",
  peerSuspectAfterMaxMs:
    "longest silence before a peer becomes suspect, however slowly it answered before",
  peerSuspectInFlightMax:
    "most unanswered requests to a silent peer, not counting heartbeats; more fail at once",
  clockOffsetMaxMs:
    "a node whose wall clock differs by more than this from the clocks of most members coordinates no requests",
  peerReconnectDelayMs:
    "first pause before connecting to a peer again; doubles up to ten times this, with jitter",
  resyncBytesPerSecond:
    "bytes per second at which a node copies the data that its directory lacks from other replicas",
  antiEntropyKeysPerSecond:
    "keys per second at which this node compares replicas and repairs what one of them missed, so that no key has to wait until it is read; keys known to lack something are repaired up to ten times as quickly; 0: never",
  antiEntropyEveryMs:
    "pause between two comparisons of all keys; it ends early when a peer comes back",
  forgetAfterMs:
    "how long deleted keys and expired values stay on disk at least, so that nothing older comes back; 0: for ever, and the data of removed buckets stays too",
  finaliseAfterMs:
    "how long all nodes run a new release before the upgrade becomes final, so that none can go back; 0: only by `kv upgrade finalise`. The member with the lowest id decides",
  acceptDataLoss:
    "for one start: use the directory as it is, although it may lack acknowledged writes (when the replicas that have them are gone for good) or its keys were placed on other members",
  salvage: "for one start: copy what can be read of the database into a new one, and use that",
  drainNoticeMs:
    "how long a node that is asked to stop still serves requests; meanwhile /readyz fails and connections are closed after their answer, so that a load balancer that asks /readyz takes the node out first",
  drainTimeoutMs:
    "longest wait for requests in flight when the node stops; begins after --drain-notice-ms",
};
