import type { Protocol } from "../protocol.ts";
import { read } from "./read.ts";
import { repair } from "./repair.ts";
import { write } from "./write.ts";

/** Concurrent writes are kept as siblings until a client merges them. A replica of the key creates each version. */
export const SIBLINGS: Protocol = { read, write, repair };
