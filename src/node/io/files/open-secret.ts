import { createHmac } from "node:crypto";
import { readFile } from "node:fs/promises";
import { ClusterSecret, type Secret } from "../../../core/access/cluster-secret.ts";
import { flagOf, NO_SECRET, ROTATION_COMPLETE, type Config } from "../../../core/config/config.ts";
import { KvError } from "../../../core/errors.ts";

type Options = Pick<Config, "secret" | "secretFile" | "secretFormer" | "secretFormerFile">;

/**
 * Loads the cluster secrets from the options or their files.
 * @throws KvError `option-invalid`, which never contains a secret
 */
export async function openSecret(options: Options): Promise<ClusterSecret> {
  const current = options.secret ?? (await textOf(options, "secretFile"));
  const previous = options.secretFormer ?? (await textOf(options, "secretFormerFile"));
  if (current === ROTATION_COMPLETE)
    throw new KvError("option-invalid", `${flagOf("secretFile")} has a comment, not a secret`);
  if (previous === undefined || previous === ROTATION_COMPLETE) return new ClusterSecret(current);
  if (previous === current) {
    const detail = `${flagOf("secretFormer")} is the same as ${flagOf("secret")}: set the first to the previous secret and the second to the new one`;
    throw new KvError("option-invalid", detail);
  }
  // `--secret-former none` accepts peers without a secret, while a cluster gets its first one.
  return new ClusterSecret(current, options.secretFormer === NO_SECRET ? undefined : previous);
}

/** A guess can be checked against these, as it can against every token that the secret signs. */
export function secretFingerprints(secrets: readonly Secret[]): readonly string[] {
  return secrets.map((secret = "") =>
    createHmac("sha256", secret).update("fingerprint").digest("hex").slice(0, 16),
  );
}

async function textOf(
  options: Options,
  name: "secretFile" | "secretFormerFile",
): Promise<string | undefined> {
  const file = options[name];
  if (file === undefined) return undefined;
  // Not read with `fileText`, which also decodes UTF-16: all releases must derive the same secret from a file. trim()
  // removes a UTF-8 byte order mark.
  const text = await readFile(file, "utf8").catch((error: unknown) => {
    throw new KvError("option-invalid", `${flagOf(name)} ${file} cannot be read: ${String(error)}`);
  });
  if (text.trim() === "") throw new KvError("option-invalid", `${flagOf(name)} ${file} is empty`);
  return text.trim();
}
