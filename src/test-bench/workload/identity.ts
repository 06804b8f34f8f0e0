import { utf8Text } from "../../core/encoding/bytes.ts";
import type { Version } from "../../core/version/version.ts";

const DELETED = " deleted";

/** Identifies a write in a history: a put by its value, a delete by its write id. */
export function identityOf(
  version: Pick<Version, "writeId" | "content"> | undefined,
): string | undefined {
  if (version === undefined) return undefined;
  const { writeId, content } = version;
  return content === undefined ? deletedBy(writeId) : utf8Text(content.value);
}

export function deletedBy(writeId: string): string {
  return `${writeId}${DELETED}`;
}

export function isTombstone(identity: string): boolean {
  return identity.endsWith(DELETED);
}
