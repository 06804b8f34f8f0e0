import type { HistoryPage } from "../../client/client.ts";
import { hasCode } from "../../core/errors.ts";
import { momentOf } from "../../core/key-history/moment.ts";
import { ordered } from "../rows/ordered.ts";
import type { RowClient } from "../rows/row-client.ts";
import { changedKeys, type ChangedKey } from "./changed-keys.ts";
import { KeyRollback, type KeyResult, type RollbackOptions } from "./key-rollback.ts";
import type { Scope } from "./options.ts";

/** Each holds two values of up to 1 MiB. */
const KEYS_IN_FLIGHT = 128;
const USERS_MAX = 20;

export interface RollbackRequest extends Omit<RollbackOptions, "mode" | "r"> {
  readonly scope: Scope;
  readonly by: string | undefined;
}

export interface RollbackEnd {
  /** The target as an absolute moment, with which the rollback can be repeated. */
  readonly to: string;
  /** The last moment before its writes, to which it can be undone; undefined if it has written nothing. */
  readonly undoTo: string | undefined;
  /** Some of the users who have written since the target. */
  readonly users: ReadonlySet<string>;
  /** Why it did not get to all keys. */
  readonly stoppedBy: unknown;
}

/**
 * Rolls back each key that the history lists as written since the target, while it reads on.
 *
 * @throws KvError only if the first page fails, when nothing has been written
 */
export async function rollBack(
  request: RollbackRequest,
  client: RowClient,
  onResult: (result: KeyResult) => Promise<void>,
): Promise<RollbackEnd> {
  const { bucket, by, scope, signal, timeoutMs } = request;
  const limits = { signal, timeoutMs };
  const pageAt = (cursor?: string): Promise<HistoryPage> =>
    client.lookups.historyPage(scope, { bucket, since: request.to, cursor, ...limits });
  const first = await pageAt();
  const to = momentOf(request.to)?.kind === "ago" ? (first.since ?? request.to) : request.to;
  // The history is read from enough replicas to see every acknowledged write, even if the bucket's own R is lower.
  const r = first.mode === "strong" ? undefined : first.quorum.needed;
  const keys = new KeyRollback({ ...request, to, mode: first.mode, r }, client);
  const users = new Set<string>();
  let stoppedBy: unknown;

  async function* pages(): AsyncGenerator<HistoryPage> {
    let page = first;
    yield page;
    while (page.cursor !== undefined) yield (page = await pageAt(page.cursor));
  }
  // It ends instead of throwing, so that the keys in flight are still finished and reported.
  async function* untilStopped(): AsyncGenerator<ChangedKey> {
    const onVersion = ({ user }: { user: string | undefined }): void => {
      if (user !== undefined && (users.size < USERS_MAX || user === by)) users.add(user);
    };
    try {
      for await (const changed of changedKeys(pages(), { by, onVersion })) {
        if (stoppedBy !== undefined) return;
        yield changed;
      }
    } catch (error) {
      stoppedBy ??= error;
    }
  }
  const run = (changed: ChangedKey): Promise<KeyResult | undefined> =>
    keys.run(changed).catch((error: unknown) => void (stoppedBy ??= error));
  for await (const result of ordered(untilStopped(), KEYS_IN_FLIGHT, run)) {
    if (result === undefined) continue;
    if (result.action === "failed" && !isOfOneKey(result.error)) stoppedBy ??= result.error;
    await onResult(result);
  }
  const { firstWriteMs } = keys;
  const undoTo = firstWriteMs === undefined ? undefined : new Date(firstWriteMs - 1).toISOString();
  return { to, undoTo, users, stoppedBy };
}

/** Other keys may still succeed. A full quota or disk takes deletes, and a purge ends the history of only some keys. */
function isOfOneKey(error: unknown): boolean {
  return hasCode(
    error,
    "condition-unmet",
    "history-not-covered",
    "no-space",
    "quota-exceeded",
    "too-many-siblings",
    "value-too-large",
  );
}
