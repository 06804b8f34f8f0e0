import type { Protocol } from "../protocol.ts";
import { read } from "./read.ts";
import { repair } from "./repair.ts";
import { write } from "./write.ts";

/** Each key is a linearizable register, updated by CASPaxos. */
export const STRONG: Protocol = { read, write, repair };
