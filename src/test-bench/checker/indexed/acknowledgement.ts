import type { Operation } from "../history.ts";
import type { VersionHistory } from "./version-history.ts";

export interface Acknowledgement {
  readonly version: VersionHistory;
  readonly by: Operation;
}

export function byEnd(a: Acknowledgement, b: Acknowledgement): number {
  return (a.by.end ?? Infinity) - (b.by.end ?? Infinity);
}
