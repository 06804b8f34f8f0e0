import type { RecordKey } from "../../core/record-key.ts";
import type { KvRecord } from "../../core/version/record.ts";
import { clientContext } from "../../core/version/siblings/client-context.ts";
import type { RecordView } from "../../core/version/view.ts";
import type { Protocol, ProtocolModules } from "../protocol.ts";
import { readForClient, readFrom } from "../sessions/client-read.ts";
import { repair } from "./repair.ts";
import { FORWARDING, write } from "./write.ts";

/** Concurrent writes are kept as siblings until a client merges them. A replica of the key creates each version. */
export const SIBLINGS: Protocol = {
  read: (operation, modules) => readForClient(operation, modules, contextOf),
  readFrom: (operation, responses, modules) => readFrom(operation, responses, modules, contextOf),
  write,
  repair,
  forwarding: FORWARDING,
};

/** A read returns all siblings, and the causal context with which a write supersedes them. */
function contextOf(
  key: RecordKey,
  record: KvRecord | undefined,
  { siblings }: RecordView,
  modules: ProtocolModules,
): string {
  modules.telemetry.metrics.siblings.with().observe(siblings.length);
  return modules.tokens.tokenOf(
    key,
    clientContext(record?.mode === "siblings" ? record : undefined),
  );
}
