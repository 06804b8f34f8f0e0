import { join } from "node:path";

/** The project root, relative to the built file in dist/bench. */
export const ROOT = join(import.meta.dirname, "..", "..");
