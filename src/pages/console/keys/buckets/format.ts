import type { Bucket } from "../../../../client/calls/bucket-calls.ts";

const MODES: ReadonlyMap<string, string> = new Map([
  ["lww", "lww (last write wins)"],
  ["siblings", "siblings (keeps concurrent writes)"],
  ["strong", "strong (linearizable)"],
]);

export function modeText(mode: string): string {
  return MODES.get(mode) ?? mode;
}

export function quorumText({ mode, n, r, w }: Bucket): string {
  const replicas = `${n} ${n === 1 ? "replica" : "replicas"} per key`;
  if (mode === "strong") return `${replicas}, majority quorum`;
  return `${replicas}, read quorum ${r}, write quorum ${w}`;
}
