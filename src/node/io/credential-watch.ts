import { statSync } from "node:fs";
import type { ClusterSecret } from "../../core/access/cluster-secret.ts";
import type { CredentialStatus } from "../../core/access/credential-status.ts";
import type { Certificates } from "./certificates.ts";
import { WatchedFiles, type WatchedFilesModules } from "./files/watched-files.ts";
import { openSecret } from "./open-secret.ts";

interface CredentialWatchModules extends WatchedFilesModules {
  readonly secret: ClusterSecret;
  readonly certificates: Certificates | undefined;
}

interface CredentialWatch {
  /** undefined if the node has no credential files. */
  readonly status: () => CredentialStatus | undefined;
  readonly watch: () => void;
  readonly close: () => void;
}

/** Reports on the files that the next start needs. It polls the secret files, which a running node never applies. */
export function watchCredentials(
  options: Parameters<typeof openSecret>[0],
  modules: CredentialWatchModules,
): CredentialWatch {
  const { appliedFiles, certificates, secret } = modules;
  let secretChanged = false;
  const read = async (): Promise<void> => {
    const { accepted } = await openSecret(options);
    secretChanged = !accepted.some((one) => secret.accepted.includes(one));
  };
  const files = [options.secretFile, options.secretFormerFile].flatMap((file) => file ?? []);
  // A pipe, as in `--secret-file <(command)`, can be read only once.
  const isFile = (file: string): boolean =>
    statSync(file, { throwIfNoEntry: false })?.isFile() === true;
  const source = { what: "secrets", read, isSame: () => true, apply: () => ({}) };
  const isWatched = files.length > 0 && files.every(isFile);
  const watched = isWatched ? new WatchedFiles(source, undefined, modules) : undefined;
  return {
    watch: () => watched?.start(),
    close: () => watched?.stop(),
    status: () => {
      const checks = appliedFiles?.checks.map((check) => check()) ?? [];
      if (checks.length === 0) return undefined;
      return {
        checkedAgoMs: Math.max(...checks.map((check) => check.checkedAgoMs)),
        unusable: checks.flatMap((check) => check.unusable),
        secretChanged,
        certificate: certificates?.status,
      };
    },
  };
}
