import { KvError } from "../../../core/errors.ts";
import type { ReadResult } from "../../../ports/operations.ts";

export function keyNotFound({
  version,
  expired,
  context,
  session,
  quorum: { needed, acked },
}: Pick<ReadResult, "version" | "expired" | "context" | "session" | "quorum">): KvError {
  const deleted = version !== undefined && version.content === undefined;
  let why = "no replica that responded has a value";
  if (deleted) why = "the key was deleted";
  else if (expired) why = "the value expired";
  return new KvError("key-not-found", why, {
    deleted,
    ...(deleted && { writeId: version.writeId }),
    needed,
    acked,
    ...(context !== undefined && { context }),
    ...(session !== undefined && { session }),
  });
}
