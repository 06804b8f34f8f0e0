import { KvError } from "../../core/errors.ts";
import { NO_TIMESTAMP, type HlcTimestamp } from "../../core/hlc.ts";
import { limitsOf } from "../../core/mirror/mirror.ts";
import type { WriteResult } from "../../ports/operations.ts";
import { writeOf, type ProtocolModules, type WriteOperation } from "../protocol.ts";
import { bucketTtlFor, type WritePlan } from "../quorum/write-plan.ts";
import { KeySession } from "../sessions/key-session.ts";
import { writeRestored } from "./restore-write.ts";
import { write } from "./write.ts";

/**
 * A client's write of an `lww` key. In a session, it supersedes everything that the session has seen of the key.
 *
 * @throws KvError `session-invalid`, and as {@link write} or {@link writeRestored}
 */
export async function writeForClient(
  operation: WriteOperation,
  modules: ProtocolModules,
): Promise<WriteResult> {
  const { request, target, w } = operation;
  const { restoreStart } = request;
  const session = KeySession.of(request, target, modules);
  const plan = planOf(operation, modules);
  try {
    const { version, acked, isReplay, expiresAt } = await (restoreStart === undefined
      ? write(plan, session?.newest ?? NO_TIMESTAMP, modules)
      : writeRestored(restoreStart, plan, modules));
    return {
      version,
      isReplay,
      expiresAt,
      context: undefined,
      session: session?.tokenAfterWrite(version, acked),
      quorum: { needed: w, acked, epoch: target.epoch },
    };
  } catch (error) {
    throw session === undefined || restoreStart !== undefined ? error : withToken(error, session);
  }
}

function planOf(operation: WriteOperation, modules: ProtocolModules): WritePlan {
  const { request, target, w, opContext } = operation;
  const { key, preferenceList, extra } = target;
  const clientWrite = writeOf(operation, modules);
  return {
    key,
    write: clientWrite,
    attempt: request.attempt,
    preferenceList,
    extra,
    w,
    opContext,
    bucketTtlSeconds: bucketTtlFor(clientWrite, target.properties),
    leasing: undefined,
    r: target.replicas.r,
    limits: limitsOf(target.mirror),
  };
}

/**
 * If the outcome is unknown, the error carries a session token, so that the client's next write supersedes this one
 * even if it is applied late.
 */
function withToken(error: unknown, session: KeySession): unknown {
  if (!(error instanceof KvError) || error.outcome === "not-applied") return error;
  // `stamp` is the write's timestamp, if it got as far as having one.
  const token = session.tokenAfterUnknownWrite((error.data.stamp ?? NO_TIMESTAMP) as HlcTimestamp);
  const data = { ...error.data, session: token };
  return new KvError(error.code, error.message, data, { cause: error.cause });
}
