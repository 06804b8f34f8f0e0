import type { ClientOp } from "../clients/history.ts";
import { newestIn } from "../clients/names.ts";
import { faultOf, lostWrite, type Fault } from "./faults.ts";
import { missedBy } from "./missed.ts";
import { diskWith, replicasWith, type Scene } from "./scene.ts";
import { TONES, type Verdict } from "./verdict.ts";
import { listed } from "../../../../health/names.ts";
import { named } from "./format.ts";
import type { ErrorCode, KvError } from "../../../../core/errors.ts";

/** The error codes of a node that reaches too few replicas. */
const TOO_FEW: ReadonlySet<ErrorCode> = new Set([
  "read-unavailable",
  "read-unconfirmed",
  "write-unavailable",
  "starting-or-draining",
]);

export function assess(op: ClientOp, ops: readonly ClientOp[], scene: Scene): Verdict {
  const found = findingOf(op, ops, scene);
  return { ...found, tone: TONES[found.kind], client: op.client, op: op.kind };
}

function findingOf(op: ClientOp, ops: readonly ClientOp[], scene: Scene): Fault {
  const { error, kind } = op;
  if (error === undefined) return kind === "read" ? ofRead(op, ops, scene) : ofWrite(op, scene);
  const last = ops.findLast((it) => it.kind === "write" && it.error === undefined);
  const name = last && newestIn(last.values[0] ?? "");
  const disk = name !== undefined && diskWith(name, scene);
  // A node that has lost the only replica rejects requests, because it cannot know whether the key had a value.
  return disk ? lostWrite(name, disk.node, scene) : refusalOf(op, error, scene);
}

function ofRead(read: ClientOp, ops: readonly ClientOp[], scene: Scene): Fault {
  const all = missedBy(read, ops, scene.settings.mode);
  // A lost write is missing from every later read, so prefer one that has not been reported yet.
  const missed = all.find(({ name }) => !scene.reported.has(name)) ?? all.at(-1);
  if (missed !== undefined) return { ...faultOf(read, missed, scene), missed: missed.name };
  const { node, values } = read;
  if (values.length > 1) return siblings(values);
  const [value] = values;
  if (value === undefined) {
    const sentence = `${node} found no value: no write has been acknowledged yet.`;
    return { kind: "fresh", title: "Not found", sentence };
  }
  const merge = ops.find(
    (it) => it.kind === "write" && it.seen.length > 1 && it.values[0] === value,
  );
  if (scene.settings.mode === "siblings" && merge !== undefined) return merged(merge);
  return survived(read, value, scene) ?? fresh(read, value, scene);
}

function siblings(values: readonly string[]): Fault {
  return {
    kind: "siblings",
    title: "Siblings",
    sentence: `${named(values)} are siblings: neither client had seen the other's write, so the bucket keeps both until a client reads and merges them.`,
  };
}

function survived({ sizes }: ClientOp, value: string, { lostDisks }: Scene): Fault | undefined {
  const lost = lostDisks.find(({ values }) => values.includes(value));
  if (lost === undefined) return undefined;
  return {
    kind: "survived",
    title: "No data lost",
    sentence: `${named([value])} survived the disk failure of ${lost.node}: with W = ${sizes.w}, it was also stored on another disk.`,
  };
}

function fresh(
  { before, node, sizes, values }: ClientOp,
  value: string,
  { settings }: Scene,
): Fault {
  const title = "Up to date";
  const returned = `${node} returned ${named(values)}, the newest write`;
  const behind = [...before].filter(([, held]) => !held.includes(value)).map(([id]) => id);
  if (behind.length === 0) return { kind: "fresh", title, sentence: `${returned}.` };
  const who = behind.includes(node) ? "its own replica" : listed(behind);
  const { mode, n } = settings;
  const why =
    mode === "strong"
      ? "it queried a majority"
      : sizes.r + sizes.w > n
        ? "R + W > N, so at least one queried replica had it"
        : "this is not guaranteed, because R + W ≤ N";
  return { kind: "fresh", title, sentence: `${returned}, although ${who} had missed it: ${why}.` };
}

function merged({ node, seen, values }: ClientOp): Fault {
  return {
    kind: "merged",
    title: "Merged",
    sentence: `Nothing was lost: the client at ${node} had read ${named(seen)} before it wrote, so ${named(values)} replaced both.`,
  };
}

function ofWrite(write: ClientOp, scene: Scene): Fault {
  const { mode, n } = scene.settings;
  const [value = ""] = write.values;
  if (mode === "siblings" && write.seen.length > 1) return merged(write);
  const name = newestIn(value);
  const count = replicasWith(name, scene).length;
  const sentence =
    count > 0
      ? `${name} is acknowledged, and ${count} of ${n} replicas ${count === 1 ? "has" : "have"} it.`
      : `${name} is acknowledged, but another write has already replaced it.`;
  return { kind: "stored", title: "Stored", sentence };
}

function refusalOf(op: ClientOp, error: KvError, scene: Scene): Fault {
  const { kind, node } = op;
  if (kind === "write" && error.outcome === "unknown") return unknown(op, error);
  if (error.code === "clock-unsafe") {
    const sentence = `${node} rejects requests: its clock differs from the majority's, so its timestamps would be wrong. Correct the clock or try another node.`;
    return { kind: "refused", title: "Rejected", sentence };
  }
  if (TOO_FEW.has(error.code)) return tooFew(op, scene);
  return { kind: "refused", title: "No response", sentence: `${error.message}. Try another node.` };
}

function unknown({ node, values }: ClientOp, { message }: KvError): Fault {
  const sentence = `${node} did not confirm the write, so ${values.join()} may or may not be stored (${message}). The client should retry.`;
  return { kind: "unknown", title: "Outcome unknown", sentence };
}

function tooFew({ kind, node, sizes }: ClientOp, { settings }: Scene): Fault {
  const { mode, n } = settings;
  const refused = kind === "read" ? "rejected the read" : "rejected the write";
  if (mode === "strong") {
    return {
      kind: "refused",
      title: "Rejected: no majority",
      sentence: `${node} ${refused}: it cannot reach a majority of the ${n} replicas, and a strong bucket never lets two sides disagree. An lww bucket with R = W = 1 would stay available, at the cost of consistency.`,
      instead: { mode: "lww", r: 1, w: 1 },
    };
  }
  const [name, size] = kind === "read" ? ["R", sizes.r] : ["W", sizes.w];
  const price =
    kind === "read"
      ? "respond, possibly with a stale value"
      : "accept the write, but reads might miss it";
  return {
    kind: "refused",
    title: "Rejected: no quorum",
    sentence: `${node} ${refused}: it reaches fewer than ${name} = ${size} of the ${n} replicas. With R = W = 1, it would ${price}.`,
    instead: { r: 1, w: 1 },
  };
}
