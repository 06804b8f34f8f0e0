import type { Mutant } from "./mutant.ts";

const GRANTED = "src/node/http/access/granted";
const PERMISSIONS = "src/core/access/permissions";
const ROUTES = "src/node/http/routes";

/** Mutants that skip or weaken a check of grants. `test/e2e/users/grants` must catch them. */
export const GRANT_MUTANTS: ReadonlyMap<string, Mutant> = new Map(
  Object.entries({
    "batch-skips-check": {
      breaks: "the operations of a batch are not checked",
      file: `${ROUTES}/batch-route`,
      find: "return grantedItem(access, item);",
      replace: "return item;",
    },
    "transaction-skips-its-checks": {
      breaks: "a transaction may compare the ETag of any key",
      file: GRANTED,
      find: "isCheck(step) ? readableKey(access, step)",
      replace: "isCheck(step) ? step",
    },
    "atomic-read-skips-check": {
      breaks: "the keys of an atomic read are not checked",
      file: `${ROUTES}/transaction-routes`,
      find: "readableKey(access, address)",
      replace: "address",
    },
    "feed-skips-check": {
      breaks: "any grant in a bucket opens its whole change feed",
      file: `${ROUTES}/changes-route`,
      find: "readableRange(exchange.access, {",
      replace: "({",
    },
    "listing-skips-check": {
      breaks: "any grant in a bucket opens its whole listing",
      file: `${ROUTES}/list-route`,
      find: "readableRange(exchange.access, {",
      replace: "({",
    },
    "history-skips-check": {
      breaks: "any grant in a bucket opens the history of all its prefixes",
      file: GRANTED,
      find: "readableRange(access, { bucket, prefix })",
      replace: "({ bucket, prefix })",
    },
    "range-ignores-its-end": {
      breaks: "a range that starts within a grant may run beyond it",
      file: PERMISSIONS,
      find: "compareBytes(end, above) <= 0",
      replace: "true",
    },
    "read-grant-writes": {
      breaks: "a user who may write anywhere may write wherever it may read",
      file: PERMISSIONS,
      find: 'if (role !== "reader" && access !== "write") return false;',
      replace: "",
    },
    "feed-resumes-below-prefix": {
      breaks: "a cursor may resume a snapshot before the feed's prefix",
      file: "src/core/changes/change-cursor",
      find: "!beginsWith(after, feed.prefix)",
      replace: "false",
    },
    "prefix-sees-usage": {
      breaks: "a prefix grant shows its bucket's size",
      file: `${ROUTES}/bucket-routes`,
      find: "mayReadAll(exchange.access.user, name)",
      replace: "mayUse(exchange.access.user, name)",
    },
    "prefix-sees-size-metrics": {
      breaks: "the metrics show the size of every bucket",
      file: "src/node/io/usage-metrics",
      find: "mayReadAll(user, bucket as BucketName)",
      replace: "true",
    },
    "prefix-replicates-bucket": {
      breaks: "a prefix grant may fetch a mirror's records",
      file: GRANTED,
      find: "access.authorize({ role, bucket });",
      replace: "access.authorize({ role, bucket, isAnyKey: true });",
    },
  }),
);
