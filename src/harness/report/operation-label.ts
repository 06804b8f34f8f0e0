import { isOfCollection } from "../../checker/history.ts";
import type { AnyOperation, Operation } from "../../checker/history.ts";

const VALUE_LETTERS_MAX = 24;

/** A few words for an operation's bar, such as `get → a7` or `put b if a`. */
export function operationLabel(operation: AnyOperation): string {
  if (!isOfCollection(operation)) return registerLabel(operation);
  const { kind, value } = operation;
  if (value === undefined) return kind;
  const text = typeof value === "object" ? `${value.length} elements` : short(String(value));
  if (kind === "read") return `read → ${text}`;
  const result =
    "result" in operation && operation.result !== undefined ? ` → ${operation.result}` : "";
  const token =
    "token" in operation && operation.token !== undefined ? `, token ${operation.token}` : "";
  return `${kind} ${text}${result}${token}`;
}

function registerLabel({
  kind,
  outcome,
  version,
  causality,
  condition,
  found,
  expired,
}: Operation): string {
  if (kind === "get") {
    if (outcome !== "ok") return "get";
    const siblings = causality?.siblings.map((it) => it.version) ?? [];
    return `get → ${short(siblings.length > 0 ? siblings.join(", ") : version)}${expired ? " (expired)" : ""}`;
  }
  const written = version === undefined ? kind : `${kind} ${short(version)}`;
  const required = condition === undefined ? "" : ` if ${short(condition.version)}`;
  return `${written}${required}${found === undefined ? "" : `, found ${short(found.version)}`}`;
}

function short(value = "nothing"): string {
  return value.length > VALUE_LETTERS_MAX ? `${value.slice(0, VALUE_LETTERS_MAX)}…` : value;
}
