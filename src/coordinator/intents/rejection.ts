import type { Rejection } from "../../core/messages/transaction-step.ts";
import { etagOf } from "../../core/version/etag.ts";
import { isMet, type Condition } from "../../core/version/strong/condition.ts";
import { counterOf, sumOf } from "../../core/version/strong/counter.ts";
import type { Update } from "../../core/version/update.ts";
import type { Version } from "../../core/version/version.ts";

/** Why an operation of a transaction fails on a key whose value is `live`; undefined if it does not. */
export function rejectionOf(
  condition: Condition | undefined,
  update: Update | undefined,
  live: Version | undefined,
): Rejection | undefined {
  if (!isMet(condition, live)) return { reason: "condition", etag: live && etagOf(live) };
  if (update?.kind !== "increment") return undefined;
  const sum = sumOf(counterOf(live?.content), update);
  if (sum.kind === "counted") return undefined;
  return { reason: sum.kind, value: "value" in sum ? sum.value : undefined };
}
