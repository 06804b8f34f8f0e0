import fc from "fast-check";
import type { History, Operation, Present } from "../../../../src/checker/history.ts";

interface Step {
  readonly kind: Operation["kind"];
  readonly call: number;
  /** The time from the call to the linearization point, and from there to the response. */
  readonly before: number;
  readonly after: number;
  readonly ending: "answered" | "late" | "lost" | "refused";
  /** The condition of a write. */
  readonly asks: "anything" | "what is there" | "an older version" | "nothing";
  readonly expires: boolean;
  /** Whether the current version, if it has a TTL, expires just before this step takes effect. */
  readonly isOverBefore: boolean;
}

/** Time units per operation, which keeps concurrency independent of the history's length. */
const SPREAD = 4;

const step = (operationsMax: number): fc.Arbitrary<Step> =>
  fc.record({
    kind: fc.constantFrom("put", "put", "put", "delete", "get", "get"),
    call: fc.nat(SPREAD * operationsMax),
    before: fc.nat(6),
    after: fc.nat(6),
    ending: fc.oneof(
      { weight: 5, arbitrary: fc.constant("answered") },
      { weight: 3, arbitrary: fc.constantFrom("late", "lost", "refused") },
    ),
    asks: fc.constantFrom(
      "anything",
      "what is there",
      "what is there",
      "an older version",
      "nothing",
    ),
    expires: fc.boolean(),
    isOverBefore: fc.boolean(),
  });

/** Later than any operation, so that this expiry time cannot explain a get that finds nothing. */
const EXPIRES_AT = 1_000;
const ABSENT: Present = { version: undefined, timestamp: undefined };
const USUAL = { key: "k", n: 3, r: 2, w: 2, durability: "sync", expired: false } as const;

interface Held extends Present {
  readonly expiresAt: number | undefined;
  readonly isPresent: boolean;
  readonly isOver: boolean;
}

/**
 * A history of a correct register with conditional writes and expiring versions. At least one write is
 * conditional; otherwise expiry is left to the `expiry` checker.
 */
export function conditionalHistory(operationsMax: number): fc.Arbitrary<History> {
  return fc
    .array(step(operationsMax), {
      minLength: Math.ceil(operationsMax / 2),
      maxLength: operationsMax,
      size: "max",
    })
    .map((script) => ({ operations: execute(script), replicas: [] }))
    .filter(({ operations }) => operations.some(({ condition }) => condition !== undefined));
}

function execute(script: readonly Step[]): readonly Operation[] {
  const late = ({ ending, kind, after }: Step): number =>
    ending === "late" && kind !== "get" ? 7 * after : 0;
  const effectAt = (it: Step): number => it.call + it.before + late(it);
  const inOrder = script.toSorted((a, b) => effectAt(a) - effectAt(b));
  let held: Held = { ...ABSENT, expiresAt: undefined, isPresent: false, isOver: false };
  const older: Present[] = [{ version: "unwritten", timestamp: undefined }];
  const operations: Operation[] = [];
  for (const [timestamp, step] of inOrder.entries()) {
    if (step.isOverBefore && held.isPresent && held.expiresAt !== undefined) {
      held = { ...held, isPresent: false, isOver: true };
    }
    const { version, expiresAt } = held;
    const respondedAt = effectAt(step) + step.after;
    const isAnswered =
      step.ending === "answered" || (step.kind === "get" && step.ending === "late");
    const common = { ...USUAL, client: timestamp, kind: step.kind, call: step.call } as const;
    if (step.kind === "get") {
      operations.push({
        ...common,
        end: isAnswered ? respondedAt : undefined,
        outcome: isAnswered ? "ok" : "unknown",
        version: isAnswered ? version : undefined,
        timestamp: isAnswered ? held.timestamp : undefined,
        expiresAt: isAnswered ? expiresAt : undefined,
        expired: isAnswered && held.isOver,
      });
      continue;
    }
    const present: Present = held.isPresent ? { version, timestamp: held.timestamp } : ABSENT;
    const condition = {
      anything: undefined,
      "what is there": present,
      "an older version": older[step.after % older.length],
      nothing: ABSENT,
    }[step.asks];
    const isMet = condition === undefined || condition.version === present.version;
    const applied = isMet && (step.ending === "answered" || step.ending === "late");
    const written = {
      ...common,
      version: `v${timestamp}`,
      timestamp: undefined,
      expiresAt: undefined,
      expires: step.expires && step.kind === "put",
      ...(condition !== undefined && { condition }),
    };
    if (applied) {
      if (held.isPresent) older.push(present);
      held = {
        version: written.version,
        timestamp,
        expiresAt: written.expires ? EXPIRES_AT : undefined,
        isPresent: step.kind === "put",
        isOver: false,
      };
    }
    if (step.ending === "refused") {
      operations.push({ ...written, end: respondedAt, outcome: "not-applied" });
    } else if (step.ending !== "answered") {
      operations.push({ ...written, end: undefined, outcome: "unknown" });
    } else if (applied) {
      const reported = { timestamp, expiresAt: held.expiresAt };
      operations.push({ ...written, ...reported, end: respondedAt, outcome: "ok" });
    } else {
      // A rejected retry cannot guarantee that the write has no effect.
      const outcome = step.before % 3 === 0 ? "unknown" : "not-applied";
      operations.push({ ...written, end: respondedAt, outcome, found: present });
    }
  }
  return operations.toSorted((a, b) => a.call - b.call);
}

/** A correct history with one response changed. */
export function withOneAnswerChanged(operationsMax: number): fc.Arbitrary<History> {
  return fc
    .tuple(conditionalHistory(operationsMax), fc.nat(), fc.nat())
    .map(([correct, which, what]) => {
      const { operations } = correct;
      const revealing = operations.filter(
        ({ kind, outcome, condition, found }) =>
          found !== undefined || (outcome === "ok" && (kind === "get" || condition !== undefined)),
      );
      const changed = revealing[which % Math.max(1, revealing.length)];
      const versions = [
        undefined,
        ...operations.flatMap(({ kind, version }) => (kind === "put" ? [version] : [])),
      ];
      const version = versions[what % versions.length];
      return {
        ...correct,
        operations: operations.map((it) => (it === changed ? saying(it, version) : it)),
      };
    });
}

function saying(operation: Operation, version: string | undefined): Operation {
  const present = { version, timestamp: undefined };
  if (operation.found !== undefined) return { ...operation, found: present };
  if (operation.kind !== "get") return { ...operation, condition: present };
  return { ...operation, ...present, expiresAt: undefined, expired: false };
}
