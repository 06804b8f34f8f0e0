import type { Protocol } from "../protocol.ts";
import { readForClient } from "../sessions/client-read.ts";
import { repair } from "./repair.ts";
import { write } from "./write.ts";

/** Last write wins: the version with the highest timestamp is kept. Any node can assign timestamps. */
export const LWW: Protocol = { read: readForClient, write, repair };
