import { readFile } from "node:fs/promises";
import { createSecureContext, type SecureContext } from "node:tls";
import { messageOf } from "../../../core/errors.ts";
import { fileError } from "../../files/file-error.ts";
import { malformed } from "../row.ts";

/** Not `--cert` and `--key`, which are for the nodes. */
export interface RedisCertificateFlags {
  readonly redisCert?: string;
  readonly redisKey?: string;
}

/** @throws CliError if the flags would be ignored, because the source is no Redis with TLS */
export function rejectRedisCertificate({ redisCert, redisKey }: RedisCertificateFlags): void {
  if ((redisCert ?? redisKey) !== undefined)
    throw malformed("--redis-cert and --redis-key apply only to a URL with rediss://");
}

/** @returns undefined if the flags name no client certificate */
export async function loadRedisCertificate({
  redisCert,
  redisKey = redisCert,
}: RedisCertificateFlags): Promise<SecureContext | undefined> {
  if (redisKey === undefined) return undefined;
  if (redisCert === undefined) throw malformed("--redis-key requires --redis-cert");
  const [cert, key] = [await read(redisCert), await read(redisKey)];
  try {
    return createSecureContext({ cert, key });
  } catch (error) {
    throw malformed(
      `cannot use the client certificate '${redisCert}' with the key in '${redisKey}': ${messageOf(error)}`,
      "--redis-cert needs a certificate, and --redis-key its unencrypted key, both as PEM.",
    );
  }
}

function read(file: string): Promise<Buffer> {
  return readFile(file).catch((error: unknown) => {
    throw fileError("read", file, error);
  });
}
