import type { Mode } from "../core/buckets/bucket.ts";
import { LWW } from "./lww/lww.ts";
import type { Protocol } from "./protocol.ts";
import { SIBLINGS } from "./siblings/siblings.ts";
import { STRONG } from "./strong/strong.ts";

/** The replication protocol for each bucket mode. */
export const PROTOCOLS: Readonly<Record<Mode, Protocol>> = {
  lww: LWW,
  siblings: SIBLINGS,
  strong: STRONG,
};
