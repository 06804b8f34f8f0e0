import { existsSync, statSync } from "node:fs";
import type { ClusterSecret } from "../../core/access/cluster-secret.ts";
import type { CredentialStatus } from "../../core/access/credential-status.ts";
import { addressText } from "../../core/address.ts";
import type { Config } from "../../core/config/config.ts";
import type { Certificates } from "./certificates.ts";
import { WatchedFiles, type WatchedFilesModules } from "./files/watched-files.ts";
import { openSecret, secretFingerprints } from "./files/open-secret.ts";

export interface BundleOptions {
  /** Set if the node runs from a bundle: the file that is its `--secret-former-file` at each start where it exists. */
  readonly bundleFormerFile?: string | undefined;
}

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
  options: Parameters<typeof openSecret>[0] & Partial<Pick<Config, "id" | "peers">> & BundleOptions,
  modules: CredentialWatchModules,
): CredentialWatch {
  const { appliedFiles, certificates, secret } = modules;
  let secretChanged = false;
  const secrets = secretFingerprints(secret.accepted);
  let nextSecrets: readonly string[] | undefined = secrets;
  const read = async (): Promise<void> => {
    const { bundleFormerFile: implied, secretFormerFile: given } = options;
    const isImplied = implied !== undefined && (given ?? implied) === implied;
    const secretFormerFile = isImplied ? [implied].find(existsSync) : given;
    const { accepted } = await openSecret({ ...options, secretFormerFile }).catch(
      (error: unknown) => {
        nextSecrets = undefined;
        throw error;
      },
    );
    secretChanged = !accepted.some((one) => secret.accepted.includes(one));
    // Without a bundle, the restart that follows a new secret also brings the option for the former one.
    nextSecrets = secretChanged && !isImplied ? undefined : secretFingerprints(accepted);
  };
  const own = options.peers?.find(({ id }) => id === options.id);
  const peerAddress = own && addressText(own.address);
  const files = [options.secretFile, options.secretFormerFile].flatMap((file) => file ?? []);
  // A pipe, as in `--secret-file <(command)`, can be read only once.
  const isFile = (file: string): boolean =>
    statSync(file, { throwIfNoEntry: false })?.isFile() === true;
  const source = {
    what: "secrets",
    job: "secret-files" as const,
    read,
    isSame: () => true,
    apply: () => ({}),
  };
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
        loaded: { secrets, nextSecrets, peerAddress, tls: certificates?.loaded },
      };
    },
  };
}
