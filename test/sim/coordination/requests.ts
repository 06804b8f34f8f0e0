import type { StrongAttempt } from "../../../src/test-bench/checker/strong-attempt.ts";
import { DEFAULT_BUCKET } from "../../../src/core/buckets/bucket.ts";
import { utf8 } from "../../../src/core/encoding/bytes.ts";
import { KvError } from "../../../src/core/errors.ts";
import { parseBucketName, parseKey, parseWriteId } from "../../../src/core/ids.ts";
import { timestampOfEtag } from "../../../src/core/version/etag.ts";
import type { Version } from "../../../src/core/version/version.ts";
import type { Operations, WriteRequest, WriteResult } from "../../../src/ports/operations.ts";
import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import { RESPONSE_GRACE_MS } from "../clients/attempt.ts";
import { isDerivedId, sendAttempt, writeIdFor } from "../clients/derived-ids.ts";
import { RETRY_MS_MAX } from "../scenario/coordination-scenario.ts";
import { pickOf } from "../scenario/scenario.ts";
import type { SupervisedMachine } from "../world/supervised-machine.ts";
import type { World } from "../world/world.ts";

const TIMEOUTS_MS = [100, 500, 1_000, 1_000] as const;
const ATTEMPTS_MAX = 4;
/** A client's longest backoff after a failure. */
const BACKOFF_MS = 200;
/** Some retries come after many other writes. */
const LATE_RETRY_SHARE = 0.2;
const LATE_RETRY_MS = 1_500;
/** The longest time by which a duplicate follows or overtakes the first attempt. */
const DUPLICATE_MS_MAX = 100;
/** A derived id differs from others only when attempts overlap, and most when the key changes between their arrivals. */
const DERIVED_ID_DUPLICATES = { duplicateShare: 0.5, duplicateMsMax: 400 };

export interface Caller {
  readonly number: number;
  readonly rng: SeededRng;
}

export type Attempt = Omit<StrongAttempt, "kind"> & { readonly kind: string };

/** The fields by which the attempts of a write differ. */
export type AttemptFields = Record<"attempt" | "timeoutMs" | "sentAfter", number>;

/** What a history records of a request. */
type RequestFields<A extends Attempt> = Omit<A, "client" | "call" | "end" | "outcome">;

/** One write, which may take several attempts. */
export interface Write<A extends Attempt> {
  readonly fields: RequestFields<A> & { readonly writeId: string };
  /** @param hasLeft whether the client has given up on this attempt */
  readonly request: (attempt: number, hasLeft: () => boolean) => Partial<WriteRequest>;
  readonly succeeded?: (result: WriteResult) => Partial<A>;
  readonly failed?: (error: KvError) => Partial<A>;
}

/** A write that is not sent through `Operations.write`. */
export interface OtherWrite<A extends Attempt> extends Pick<Write<A>, "fields" | "failed"> {
  readonly perform: (operations: Operations, attempt: AttemptFields) => Promise<Partial<A>>;
}

interface Exchange<A extends Attempt> extends Pick<Write<A>, "failed"> {
  readonly fields: RequestFields<A>;
  readonly timeoutMs: number;
  /** How long the request takes to reach its node. */
  readonly delayMs?: number;
  readonly perform: (operations: Operations, hasLeft: () => boolean) => Promise<Partial<A>>;
}

/** Sends the requests of counter, lock and transaction clients through any node that is up, retries them, and records each attempt. */
export class Requests<A extends Attempt> {
  /** In order of completion. */
  readonly attempts: A[] = [];
  readonly #world: World;
  #writes = 0;

  constructor(world: World) {
    this.#world = world;
  }

  nextWriteId(): string {
    this.#writes += 1;
    return writeIdFor(this.#world, `w${this.#writes}`);
  }

  get(
    caller: Caller,
    fields: RequestFields<A>,
    shown: (version: Version) => Partial<A> = () => ({}),
  ): Promise<A> {
    return this.read(caller, fields, async (operations, timeoutMs) => {
      const request = { ...targetOf(fields), timeoutMs, r: undefined };
      const { version, expired } = await operations.read(request);
      if (expired || version?.content === undefined) return { found: "absent" } as Partial<A>;
      return { ...shown(version), found: version.timestamp };
    });
  }

  /** Any request that is not retried. */
  async read(
    caller: Caller,
    fields: RequestFields<A>,
    perform: (operations: Operations, timeoutMs: number) => Promise<Partial<A>>,
  ): Promise<A> {
    const timeoutMs = this.#timeoutMs(caller);
    const attempt = await this.#attempt(caller, await this.#someMachine(caller), {
      fields,
      timeoutMs,
      perform: (operations) => perform(operations, timeoutMs),
    });
    await this.#backOff(caller, attempt);
    return attempt;
  }

  /**
   * Retries like a client after an unknown outcome, or like a proxy that lost the response or gave up waiting for it.
   * @returns the first acknowledged attempt, or else the last one
   */
  async write(caller: Caller, write: Write<A> | OtherWrite<A>): Promise<A> {
    const { scenario, sometimes, time } = this.#world;
    const { rng } = caller;
    const first = await this.#someMachine(caller);
    const until = time.now() + RETRY_MS_MAX;
    let sent = 0;
    const send = (machine: SupervisedMachine, delayMs = 0): Promise<A> => {
      sent += 1;
      const attempt = sent;
      const timeoutMs = Math.min(this.#timeoutMs(caller), Math.ceil(until - time.now()));
      const sentAfter = time.now();
      const { writeId } = write.fields;
      return this.#attempt(caller, machine, {
        ...write,
        timeoutMs,
        delayMs,
        perform: (operations, hasLeft) =>
          sendAttempt(this.#world, { attempt, writeId }, (number) =>
            exchangeOf(write, { attempt: number, timeoutMs, sentAfter }).perform(
              operations,
              hasLeft,
            ),
          ),
      });
    };
    const attempts: A[] = [];
    let last: A;
    const duplicates = isDerivedId(write.fields.writeId)
      ? DERIVED_ID_DUPLICATES
      : scenario.coordination;
    if (rng.fraction() < (duplicates?.duplicateShare ?? 0)) {
      sometimes.note("two attempts of a write were in flight together");
      const longest = duplicates?.duplicateMsMax ?? DUPLICATE_MS_MAX;
      const delayMs = (): number => pickOf(rng, [0, longest]) * rng.fraction();
      const both = [
        send(first, delayMs()),
        send(this.#serving(caller) ?? first, delayMs()),
      ] as const;
      attempts.push(await both[0], (last = await both[1]));
    } else {
      attempts.push((last = await send(first)));
    }
    for (;;) {
      await this.#backOff(caller, last);
      const { outcome } = last;
      const share = { ok: scenario.repeatShare, unknown: scenario.retryShare, "not-applied": 0 };
      if (sent >= ATTEMPTS_MAX || rng.fraction() >= share[outcome]) break;
      if (rng.fraction() < LATE_RETRY_SHARE)
        await this.#world.pause(LATE_RETRY_MS * rng.fraction());
      const machine = this.#serving(caller);
      if (machine === undefined || time.now() >= until) break;
      sometimes.note(`a write was retried that was ${outcome}`);
      attempts.push((last = await send(machine)));
    }
    return attempts.find(({ outcome }) => outcome === "ok") ?? last;
  }

  #timeoutMs({ rng }: Caller): number {
    return pickOf(rng, this.#world.scenario.coordination?.timeoutsMs ?? TIMEOUTS_MS);
  }

  async #backOff({ rng }: Caller, { outcome, found }: A): Promise<void> {
    if (outcome === "ok" || found !== undefined) return;
    await this.#world.pause(BACKOFF_MS * rng.fraction());
  }

  /** Makes one attempt, and adds it to the history when it ends. */
  async #attempt(caller: Caller, machine: SupervisedMachine, exchange: Exchange<A>): Promise<A> {
    const world = this.#world;
    const { fields, delayMs = 0 } = exchange;
    const call = world.instant();
    world.trace.note(call, `client ${caller.number} ${machine.id} ${JSON.stringify(fields)}`);
    if (delayMs > 0) await world.pause(delayMs);
    const response = await this.#response(machine, exchange);
    const end = response === undefined ? undefined : world.instant();
    const facts = { client: caller.number, node: machine.id, call, end, outcome: "unknown" };
    const attempt = { ...fields, ...facts, ...response } as A;
    world.trace.note(world.time.now(), `client ${caller.number} ${JSON.stringify(attempt)}`);
    this.attempts.push(attempt);
    return attempt;
  }

  /** @returns undefined if the client gets no response in time. */
  #response(machine: SupervisedMachine, exchange: Exchange<A>): Promise<Partial<A> | undefined> {
    const { bugs, liveness, sometimes, time } = this.#world;
    const { fields, timeoutMs, perform, failed } = exchange;
    if (machine.operations === undefined || machine.isPreviousRelease)
      return Promise.resolve(undefined);
    const startedAt = time.now();
    let hasLeft = false;
    liveness.examine();
    return new Promise((resolve) => {
      const giveUp = time.after(timeoutMs + RESPONSE_GRACE_MS, () => {
        hasLeft = true;
        sometimes.note("a client got no response");
        if (machine.steadySince(startedAt)) {
          const sentence = `${fields.kind} through ${machine.id}, called at ${startedAt}, had no response ${RESPONSE_GRACE_MS} ms after its deadline.`;
          liveness.violation(fields.key, [], () => sentence);
        }
        resolve(undefined);
      });
      const end = (response: Partial<A> | undefined): void => {
        giveUp.cancel();
        resolve(response);
      };
      machine.receive(
        (operations) =>
          void perform(operations, () => hasLeft).then(
            (response) => end({ ...response, outcome: "ok" }),
            (error: unknown) => {
              if (!(error instanceof KvError) || error.code === "internal") {
                bugs.push(error);
                return end(undefined);
              }
              sometimes.note(`error ${error.code}`);
              const { code, outcome } = error;
              end({
                ...failed?.(error),
                outcome,
                error: code,
                found: foundIn(error),
              } as Partial<A>);
            },
          ),
      );
    });
  }

  #serving({ rng }: Caller): SupervisedMachine | undefined {
    const ready = this.#world.machines.filter((it) => it.isServing && !it.isPreviousRelease);
    return ready[rng.below(Math.max(1, ready.length))];
  }

  async #someMachine(caller: Caller): Promise<SupervisedMachine> {
    for (;;) {
      const machine = this.#serving(caller);
      if (machine !== undefined) return machine;
      await this.#world.pause(20);
    }
  }
}

function exchangeOf<A extends Attempt>(
  write: Write<A> | OtherWrite<A>,
  fields: AttemptFields,
): Exchange<A> {
  const { attempt, timeoutMs, sentAfter } = fields;
  if ("perform" in write)
    return { ...write, timeoutMs, perform: (operations) => write.perform(operations, fields) };
  const { writeId, ttlMs } = write.fields;
  return {
    ...write,
    timeoutMs,
    perform: async (operations, hasLeft) => {
      const result = await operations.write({
        ...targetOf(write.fields),
        content: undefined,
        w: undefined,
        durability: undefined,
        ttlSeconds: ttlMs === undefined ? undefined : ttlMs / 1_000,
        writeId: parseWriteId(writeId),
        timeoutMs,
        attempt,
        sentAfter,
        ...write.request(attempt, hasLeft),
      });
      const token: number = result.version.timestamp;
      return { ...write.succeeded?.(result), token } as Partial<A>;
    },
  };
}

/** A key such as `second/a` is in the bucket that it names, under its whole name. */
export function targetOf({ key }: { readonly key: string }): Pick<WriteRequest, "bucket" | "key"> {
  const [bucket = DEFAULT_BUCKET] = /^.*(?=\/)/.exec(key) ?? [];
  return { bucket: parseBucketName(bucket), key: parseKey(utf8(key)) };
}

/** What a refusal says about the key. */
function foundIn({ code, data: { etag, reason } }: KvError): StrongAttempt["found"] {
  if (code === "key-not-found") return "absent";
  if (code !== "condition-unmet" || reason !== undefined) return undefined;
  return etag === undefined ? "absent" : timestampOfEtag(etag);
}
