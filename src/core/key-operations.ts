import type { Update } from "./version/update.ts";
import type { Content } from "./version/version.ts";

interface Definition {
  readonly method: string;
  /** Its `op` label in metrics and logs. */
  readonly label: string;
  /** The query parameters of a single request. */
  readonly query: readonly string[];
  /** The query parameters that a batch item takes as fields. */
  readonly batchQuery: readonly string[];
  /**
   * Set for an {@link Update}, a write that derives the new value from the current one: what would go wrong
   * outside a `strong` (linearizable) bucket.
   */
  readonly update?: { readonly risk: string };
}

/** The operations on one key, by their names in a batch. docs/contribute/architecture.md explains how to add one. */
export const KEY_OPERATIONS = {
  get: {
    method: "GET",
    label: "read",
    query: ["r", "timeout", "version", "wait", "at"],
    batchQuery: ["r"],
  },
  put: {
    method: "PUT",
    label: "write",
    query: [
      "w",
      "timeout",
      "durability",
      "ttl",
      "wait",
      "lease",
      "restoreStart",
      "keepTtl",
      "expiresBy",
    ],
    batchQuery: ["w", "durability", "ttl", "lease", "restoreStart", "keepTtl", "expiresBy"],
  },
  delete: {
    method: "DELETE",
    label: "delete",
    query: ["w", "timeout", "durability", "restoreStart"],
    batchQuery: ["w", "durability", "restoreStart"],
  },
  touch: {
    method: "PATCH",
    label: "write",
    query: ["ttl", "timeout"],
    batchQuery: ["ttl"],
    update: { risk: "a touch could bring back an overwritten or deleted value" },
  },
  increment: {
    method: "POST",
    label: "write",
    query: ["increment", "min", "max", "ttl", "timeout"],
    batchQuery: ["min", "max", "ttl"],
    update: { risk: "concurrent increments would be lost" },
  },
} as const satisfies Record<string, Definition>;

export type KeyOperation = keyof typeof KEY_OPERATIONS;
export type KeyMethod = (typeof KEY_OPERATIONS)[KeyOperation]["method"];
export type OperationLabel = (typeof KEY_OPERATIONS)[KeyOperation]["label"];

export const KEY_OPERATION_NAMES = Object.keys(KEY_OPERATIONS).filter(isKeyOperation);
export const WRITE_METHODS = [
  ...new Set(Object.values(KEY_OPERATIONS).map(({ method }) => method)),
].filter((method) => method !== "GET");
export const KEY_METHODS = ["GET", "HEAD", ...WRITE_METHODS] as const;

export function isKeyOperation(name: unknown): name is KeyOperation {
  return typeof name === "string" && Object.hasOwn(KEY_OPERATIONS, name);
}

/** A write with neither content nor an update is a delete. */
export function labelOfWrite(
  content: Content | undefined,
  update: Update | undefined,
): Exclude<OperationLabel, "read"> {
  return KEY_OPERATIONS[update?.kind ?? (content === undefined ? "delete" : "put")].label;
}

/** Lists operations or methods in an error message: "get, put or delete". */
export function alternatives(names: readonly string[]): string {
  return `${names.slice(0, -1).join(", ")} or ${names.at(-1)}`;
}
