import type { ErrorCode, KvError } from "../../../../core/errors.ts";
import type { ClientOp } from "../clients/history.ts";
import type { Fault } from "./faults.ts";
import type { Scene } from "./scene.ts";

/** The error codes of a node that reaches too few replicas. */
const TOO_FEW: ReadonlySet<ErrorCode> = new Set([
  "read-unavailable",
  "read-unconfirmed",
  "write-unavailable",
  "starting-or-draining",
]);

/** Explains why a client operation failed. */
export function refusalOf(op: ClientOp, error: KvError, scene: Scene): Fault {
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
