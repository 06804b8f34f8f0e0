import type { Mode } from "../core/buckets/bucket.ts";
import { LWW } from "./lww/lww.ts";
import type { Protocol } from "./protocol.ts";
import { SIBLINGS } from "./siblings/siblings.ts";
import { STRONG } from "./strong/strong.ts";

export const PROTOCOLS: Readonly<Record<Mode, Protocol>> = {
  lww: LWW,
  siblings: SIBLINGS,
  strong: STRONG,
};
