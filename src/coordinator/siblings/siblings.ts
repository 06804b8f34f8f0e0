import { NOTHING_SEEN } from "../../core/causal/causal-context.ts";
import type { ReadResult } from "../../ports/operations.ts";
import type { Protocol, ProtocolModules, ReadOperation } from "../protocol.ts";
import { readForClient } from "../sessions/client-read.ts";
import { repair } from "./repair.ts";
import { write } from "./write.ts";

/** Concurrent writes are kept as siblings until a client merges them. A replica of the key creates each version. */
export const SIBLINGS: Protocol = { read, write, repair };

/** Returns all siblings, and the causal context with which a write supersedes them. */
function read(operation: ReadOperation, modules: ProtocolModules): Promise<ReadResult> {
  return readForClient(operation, modules, (record, { siblings }) => {
    modules.telemetry.metrics.siblings.with().observe(siblings.length);
    const seen = record?.mode === "siblings" ? record.context : NOTHING_SEEN;
    return modules.tokens.tokenOf(operation.target.key, seen);
  });
}
