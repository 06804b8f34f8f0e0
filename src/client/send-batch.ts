import { DEFAULT_BUCKET } from "../core/buckets/bucket.ts";
import { KvError } from "../core/errors.ts";
import {
  batchBodies,
  interpretBatch,
  isWritten,
  pendingOf,
  unappliedOf,
  type BatchResult,
  type BatchUpdateResult,
  type Item,
  type Operation,
  type Pending,
} from "./batch.ts";
import { sendInRounds } from "./batch-rounds.ts";
import type { IncrementHistory } from "./calls/increment-history.ts";
import type { ClientModules } from "./options.ts";
import { overwritesOf } from "./calls/write-call.ts";
import type { Call, KeyUse, Overwrites } from "./sending/call.ts";
import { finalError } from "./sending/retries.ts";
import type { Sender } from "./sending/sender.ts";

type Result = BatchResult | BatchUpdateResult;
type Options = Pick<
  Call<unknown>,
  "timeoutMs" | "signal" | "bucket" | "sharedStart" | "isAccepted" | "finishesAttempt"
>;

interface Modules extends Pick<ClientModules, "mintWriteId"> {
  readonly sender: Sender;
  readonly increments: IncrementHistory;
}

/** Performs `KvClient.batch`. */
export function sendBatch(
  operations: readonly Operation[],
  options: Options,
  { sender, increments, mintWriteId }: Modules,
): Promise<readonly Result[]> {
  // The caller may reuse the array and its operations while the request is in flight.
  let all: readonly Pending[] = [];
  return increments.track(
    async (beginIncrement) => {
      all = pendingOf(operations, { mintWriteId, beginIncrement });
      const run = () => sendInOrder(all, { ...options, isAccepted: true }, sender);
      // A batch with a `sharedStart` belongs to a running operation, which may finish while the client closes.
      return options.sharedStart === undefined ? sender.operation(run) : run();
    },
    (results) => results.filter((_, at) => all[at]?.item.op === "increment"),
  );
}

function sendInOrder(
  all: readonly Pending[],
  options: Options,
  sender: Sender,
): Promise<readonly Result[]> {
  const { timeoutMs, signal, sharedStart } = options;
  const byKey = Map.groupBy(all, ({ path }) => path);
  const keys = [...byKey].map(([path, ofKey]) => useOf(path, ofKey));
  // The next call could overtake a write that was abandoned in flight.
  const finishesAttempt = sender.isOrdered && keys.some(({ access }) => access === "write");
  const own = { ...options, finishesAttempt };
  const sendRound = async (round: readonly Pending[]): Promise<readonly Result[]> =>
    sender.hasSites && round.length > 0
      ? sendByBucket(round, own, sender)
      : (await send(round, own, sender)).results;
  return sender.onKeys(keys, { timeoutMs, signal, sharedStart }, async () => {
    for (const pending of all) {
      const writeId = sender.abandoned.substituteFor([pending], pending.item.writeId);
      if (writeId !== undefined) Object.assign(pending.item, { writeId });
    }
    if (sender.abandoned.precede(keys)) {
      const writeIds = all.map(({ item }) => item.writeId);
      await sender.abandoned.settle(keys, { writeIds, timeoutMs }).catch((error: KvError) => {
        const mayBeApplied = all.some(({ earlier }) => earlier > 0);
        throw finalError(error, { writes: true, mayBeApplied, writeId: undefined });
      });
    }
    return sendInRounds(byKey, { all, signal }, sendRound);
  });
}

/** Only the key's first write can depend on the value that it had before the batch. */
function useOf(path: string, ofKey: readonly Pending[]): KeyUse {
  const write = ofKey.find(({ item }) => item.op !== "get");
  if (write === undefined) return { path, access: "read" };
  return { path, access: "write", overwrites: overwritesIn(write.item) };
}

function overwritesIn(item: Item): Overwrites {
  const { op, ifMatch, context, ifNoneMatch, keepTtl } = item;
  if (op === "get" || op === "increment") return undefined;
  return overwritesOf({ ifMatch, context }, op === "touch" || Boolean(ifNoneMatch ?? keepTtl));
}

/** Each bucket may be at another site, and so gets its own request. */
async function sendByBucket(
  all: readonly Pending[],
  options: Options,
  sender: Sender,
): Promise<readonly Result[]> {
  const parts = new Map<string, Pending[]>();
  for (const each of all) {
    const bucket = each.item.bucket ?? DEFAULT_BUCKET;
    parts.set(bucket, [...(parts.get(bucket) ?? []), each]);
  }
  const results = new Map<Item, Result>();
  const sendPart = async (part: readonly Pending[], own: Options): Promise<KvError | undefined> => {
    try {
      const sent = await send(part, own, sender);
      for (const [at, { item }] of part.entries()) results.set(item, sent.results[at] as Result);
      // The bucket may have become read-only while the batch ran.
      const refused = part.flatMap((each) => refusedIn(results.get(each.item), each));
      const sharedStart = { begunAt: sent.sentAt };
      if (refused.length > 0 && !own.sharedStart) await sendPart(refused, { ...own, sharedStart });
      return undefined;
    } catch (error) {
      if (!(error instanceof KvError) || error === options.signal?.reason) throw error;
      for (const { item } of part) results.set(item, unappliedOf(error, item, undefined) as Result);
      return error;
    }
  };
  const errors = await Promise.all(
    [...parts].map(([bucket, part]) => sendPart(part, { ...options, bucket })),
  );
  if (!errors.includes(undefined))
    throw errors.find((error) => error?.outcome === "unknown") ?? errors[0];
  return all.map(({ item }) => results.get(item) as Result);
}

function refusedIn(result: Result | undefined, pending: Pending): readonly Pending[] {
  if (result?.kind !== "failed" || result.error.code !== "bucket-read-only") return [];
  return [{ ...pending, earlier: result.error.outcome === "unknown" ? 1 : 0 }];
}

async function send(
  pending: readonly Pending[],
  options: Options,
  sender: Sender,
): Promise<{ readonly results: readonly Result[]; readonly sentAt: number }> {
  const { bodyOf, bytes, isRetry, items } = batchBodies(pending);
  const writes = items.some(({ op }) => op !== "get");
  const abandon = (writes: readonly Pending[], sentAt: number): void => {
    if (sender.isOrdered) for (const write of writes) noteAbandoned(write, sentAt, sender);
  };
  const { value, attempts, sentAt } = await sender.perform({
    ...options,
    onAbandoned: (firstSentAt) => abandon(pending, firstSentAt),
    method: "POST",
    target: "/v1/batch",
    headers: { "content-type": "application/json" },
    ...(writes ? { body: undefined, batchBody: bodyOf, bytes } : { body: bodyOf(1) }),
    writeId: undefined,
    isRetry,
    interpret: (response) => {
      const interpreted = interpretBatch(response, items);
      if (!("value" in interpreted)) return interpreted;
      const errors = interpreted.value.flatMap((one) => ("error" in one ? [one.error] : []));
      return { ...interpreted, outcomes: { calls: items.length, errors } };
    },
  });
  const isUnknown = (result: (typeof value)[number] | undefined): boolean =>
    result?.kind === "failed" && result.error.outcome === "unknown";
  abandon(
    pending.filter((_, at) => isUnknown(value[at])),
    sentAt,
  );
  const results = value.map((each) => (isWritten(each) ? Object.assign(each, { attempts }) : each));
  return { results, sentAt };
}

function noteAbandoned(pending: Pending, sentAt: number, sender: Sender): void {
  const { item, path } = pending;
  const repeat = async (timeoutMs: number): Promise<void> => {
    const { bucket = DEFAULT_BUCKET } = item;
    const options = { timeoutMs, signal: undefined, bucket, isAccepted: true };
    const [result] = (await send([{ ...pending, earlier: 1 }], options, sender)).results;
    if (result?.kind === "failed") throw result.error;
  };
  const key = { path, access: "write", overwrites: overwritesIn(item) } as const;
  if (item.writeId !== undefined)
    sender.abandoned.add(key, { writeId: item.writeId, sentAt, repeat });
}
