import { majority } from "../../../../core/buckets/bucket.ts";
import type { Settings } from "../cluster/settings.ts";
import type { ClientOp } from "../clients/history.ts";
import type { Missed } from "./missed.ts";
import { diskWith, replicasWith, type Scene } from "./scene.ts";
import type { Verdict } from "./verdict.ts";
import { counted, named } from "./format.ts";

/** A verdict without the client that it applies to. */
export type Fault = Pick<Verdict, "kind" | "title" | "sentence" | "instead" | "missed">;

export function faultOf(read: ClientOp, { name, isGuaranteed }: Missed, scene: Scene): Fault {
  const disk = diskWith(name, scene);
  if (disk !== undefined) return lostWrite(name, disk.node, scene);
  if (isGuaranteed) return guaranteeViolation(name);
  if (replicasWith(name, scene).length > 0) return staleRead(read, name, scene);
  return scene.settings.habit === "cart" ? lostUpdate(name) : wrongOrder(read, name, scene);
}

function guaranteeViolation(name: string): Fault {
  return {
    kind: "broken-promise",
    title: "Guarantee violated",
    sentence: `This read should have returned ${name}. This is a bug in Quorate: please report it with a link to this run.`,
  };
}

function staleRead(
  { acked = 1, node, values }: ClientOp,
  name: string,
  { settings }: Scene,
): Fault {
  const { n } = settings;
  const size = majority(n);
  const replicas = acked === 1 ? "one replica" : `${acked} replicas`;
  return {
    kind: "stale-read",
    title: "Stale read",
    sentence:
      `${node} returned ${named(values)} although ${name} was already acknowledged: it queried ${replicas}, which had missed ` +
      `${name}. With R = ${size} and W = ${size}, at least one queried replica would have it.`,
    instead: { r: size, w: size },
  };
}

/** The only disk that stored the write has failed. */
export function lostWrite(name: string, node: string, { settings }: Scene): Fault {
  const n = Math.max(3, settings.n);
  const size = majority(n);
  return {
    kind: "lost-write",
    title: "Lost write",
    sentence: `${name} was acknowledged but is lost: only ${node} stored it, and that disk failed. With W = ${size}, each write is stored on ${size} disks.`,
    instead: { n, r: size, w: size },
  };
}

function lostUpdate(name: string): Fault {
  return {
    kind: "lost-update",
    title: "Lost update",
    sentence: `${name} was acknowledged but is lost: another client wrote the cart without having seen ${name}, and lww mode keeps only one of the two writes. Siblings mode keeps both.`,
    instead: { mode: "siblings" },
  };
}

function wrongOrder({ values }: ClientOp, name: string, { aheadMs, settings }: Scene): Fault {
  const size = majority(settings.n);
  const [node, ms] = [...aheadMs].toSorted(([, a], [, b]) => b - a)[0] ?? ["a node", 0];
  const clock =
    ms > 0
      ? `the clock of ${node} is ${counted(Math.round(ms / 1_000), "second")} ahead`
      : "its timestamp is higher";
  return {
    kind: "wrong-order",
    title: "The older write won",
    sentence: `${name} was written last and acknowledged, but ${named(values)} is treated as newer: ${clock}. With R = ${size} and W = ${size}, clock skew cannot change the order.`,
    instead: { r: size, w: size } satisfies Partial<Settings>,
  };
}
