import { InvalidArgumentError } from "commander";
import { allowingGrant, isAllowed, type Permission } from "../../core/access/permissions.ts";
import type { User } from "../../core/access/users.ts";
import { utf8 } from "../../core/encoding/bytes.ts";
import { isBucketName, KEY_BYTES_MAX, parseKey } from "../../core/ids.ts";
import { grantsText } from "../../health/grants-text.ts";
import { EXIT } from "../exit-code.ts";
import type { Output } from "../output/output.ts";

export type KeyRequest = Required<Pick<Permission, "role" | "bucket" | "key">>;

/** Parses the argument of `kv user check`. */
export function requestOf(text: string): KeyRequest {
  const [, access, bucket = "", key] = /^(read|write):([^/]+)\/(.+)$/s.exec(text) ?? [];
  const bytes = utf8(key ?? "");
  if (!isBucketName(bucket) || bytes.length > KEY_BYTES_MAX)
    throw new InvalidArgumentError("It must be read:BUCKET/KEY or write:BUCKET/KEY.");
  return { role: access === "read" ? "reader" : "writer", bucket, key: parseKey(bytes) };
}

/** Decides as a node does. @returns the exit code */
export async function checkAccess(
  user: User,
  request: KeyRequest,
  output: Output,
): Promise<number> {
  const allowed = isAllowed(user, request);
  const grant = allowingGrant(user, request);
  const { name, role, grants } = user;
  const ofRole = `'${name}' has the role ${role} in all buckets`;
  const ofGrants = allowed
    ? `by the grant ${grant}`
    : `the grants of '${name}' are: ${grantsText(grants)}`;
  if (output.forPrograms) await output.json({ allowed, role, grant: grant ?? null });
  else
    await output.data(`${allowed ? "yes" : "no"}: ${grants === undefined ? ofRole : ofGrants}\n`);
  return allowed ? EXIT.ok : EXIT.checkFailed;
}
