// The options that each method takes. A method throws for any other, because its caller would expect an effect.

export interface OptionNames {
  readonly own: readonly string[];
  /** Accepted too, so that reads and writes can share one object of settings. */
  readonly shared?: readonly string[];
}

const REQUEST = ["timeoutMs", "signal"];
const CALL = ["bucket", ...REQUEST];
const WRITE = ["writeId", "isRetry", "ifMatch"];
const DELETE = ["w", "durability", "context", ...WRITE];
const CONTENT = ["contentType", "contentEncoding", "ttlSeconds", "keepTtl"];
const PUT = [...DELETE, ...CONTENT, "ifAbsent", "lease"];
const TOUCH = [...WRITE, "ttlSeconds"];
const INCREMENT = [...WRITE, "by", "min", "max", "ttlSeconds"];
const COUNT = ["r", "prefix", "start", "end", "limit"];
const LIST_ENTRIES = [...COUNT, "reverse", "segment", "pageLimit", "cursor", "at"];
const CHANGES = [...REQUEST, "since", "prefix", "pageLimit", "values"];
const QUORUMS = ["r", "w", "durability"];

const onKeys = (own: readonly string[], shared: readonly string[] = []): OptionNames => ({
  own: [...CALL, "session", ...own],
  shared: [...QUORUMS, ...shared],
});
const inBatch = (own: readonly string[]): OptionNames => ({
  own: ["bucket", ...own],
  shared: QUORUMS,
});

export const OPTIONS = {
  get: onKeys(["r", "version", "at"]),
  put: onKeys([...PUT, "wait"]),
  delete: onKeys(DELETE),
  update: onKeys([...QUORUMS, ...CONTENT, "roundsMax"]),
  crdtGet: { own: [...REQUEST, "session", "r"], shared: QUORUMS },
  crdtChange: {
    own: [...REQUEST, "session", ...QUORUMS, "ttlSeconds", "keepTtl", "roundsMax", "writeId"],
  },
  touch: onKeys(TOUCH),
  increment: onKeys(INCREMENT),
  // A refund may be given the options of its increment.
  refund: onKeys([...WRITE, "by"], ["max", "ttlSeconds"]),
  list: onKeys([...LIST_ENTRIES, "values", "metadata", "delimiter"]),
  listKeys: onKeys(LIST_ENTRIES),
  listEntries: onKeys(LIST_ENTRIES, ["values"]),
  countKeys: onKeys(COUNT, ["reverse", "segment", "pageLimit", "cursor"]),
  watch: { own: [...CALL, "r", "onStatus"], shared: QUORUMS },
  repair: { own: [...CALL, "r"], shared: QUORUMS },
  explain: { own: CALL, shared: QUORUMS },
  changes: { own: [...CHANGES, "onStatus"] },
  history: { own: [...CALL, "since", "values", "pageLimit", "cursor"], shared: QUORUMS },
  liveCopy: { own: ["prefix", "bytesMax", "staleMsMax", "onChange", "onStatus", "signal"] },
  changesPage: { own: [...CHANGES, "waitMs"] },
  // `checkBatchBucket` and the method's own arguments see to it that `bucket` misleads nobody.
  request: { own: REQUEST, shared: ["bucket"] },
} as const satisfies Record<string, OptionNames>;

export const BATCH_OPTIONS = {
  get: inBatch(["r"]),
  put: inBatch(PUT),
  delete: inBatch(DELETE),
  touch: inBatch(TOUCH),
  increment: inBatch(INCREMENT),
} as const satisfies Record<string, OptionNames>;
