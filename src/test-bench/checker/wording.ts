import type { CollectionOperation } from "./collection-operation.ts";
import { isOfCollection, isOfTransactions, type AnyOperation } from "./history.ts";
import { describe } from "./transaction.ts";

/** Describes an operation for a violation message, for example `get of "a7" by client 3 [120, 131]`. */
export function wording(operation: AnyOperation | undefined): string {
  if (operation === undefined) return "no operation of the history";
  if (isOfTransactions(operation)) return describe(operation);
  const { kind, client, call, end, outcome } = operation;
  const outcomeText = outcome === "ok" ? "" : `, ${outcome}`;
  const when = `${call}, ${end ?? "no response"}${outcomeText}`;
  if (isOfCollection(operation))
    return `${collectionWording(operation)} by client ${client} [${when}]`;
  const { version, timestamp, expired, condition, found } = operation;
  const what =
    version === undefined ? (kind === "get" ? "nothing" : "an unnamed version") : quoted(version);
  const expiredText = outcome === "ok" && expired ? ", expired" : "";
  const at = timestamp === undefined ? "" : `, timestamp ${timestamp}`;
  const conditionText =
    condition === undefined ? "" : `, if the key held ${quoted(condition.version)}`;
  const unmet = found === undefined ? "" : `, and it held ${quoted(found.version)}`;
  return `${kind} of ${what} by client ${client} [${when}${expiredText}${at}${conditionText}${unmet}]`;
}

/** Only counts the elements of a set, which are too many for a sentence. */
function collectionWording(operation: CollectionOperation): string {
  const { kind, value } = operation;
  if (operation.kind === "add" && operation.result !== undefined) {
    return `increment to ${operation.result}`;
  }
  if (value === undefined) return `${kind} of nothing`;
  return typeof value === "object"
    ? `${kind} of ${value.length} elements`
    : `${kind} of ${JSON.stringify(value)}`;
}

/**
 * Escapes control characters, so that input such as a node name cannot forge output lines or control the terminal.
 */
export function onOneLine(text: string): string {
  return text.replace(
    /\p{Control}/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

export function quoted(text: string | undefined): string {
  return text === undefined ? "nothing" : JSON.stringify(text);
}
