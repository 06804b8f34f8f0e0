// Chooses the next step of a rotation or a recovery. The directory's files say which stage is wanted, and the nodes
// report what they use:
//
//     stage   secret                    CA
//     accept  secret and secret-former  ca.pem has both; ca-next.key waits
//     switch                            ca.key is the new key, and signs all certificates; ca-former.pem names the old
//     retire  no secret-former          ca.pem has only the new one
//
// Invariant: the secret, and likewise the CA, enters a stage only when every node that is not left out has completed the
// one before. Otherwise a node could present a certificate that a peer does not trust yet, or drop the only secret that
// a peer has. A node completes a stage of the CA by loading its files, and a stage of the secret by a restart.
import type { LoadedCertificates, LoadedCredentials } from "../../core/access/credential-status.ts";
import type { StopCheck } from "../../health/restart/ok-to-stop.ts";
import { undoesCaChange } from "./ca-order.ts";
import type { DirectoryCredentials } from "./directory-age.ts";

/** Clients hold causal contexts, session tokens and cursors that the former secret has signed. */
const RETIRE_AFTER_SECONDS = 86_400;

export interface DirectoryState extends DirectoryCredentials {
  /** A rebuilt directory has no CA key until the switch. */
  readonly canSign: boolean;
  /** Set while a rebuilt directory recovers from the loss of its predecessor. */
  readonly loss: Loss | undefined;
}

/** What a lost directory had, besides the keys of its CAs. */
export interface Loss {
  /** The fingerprint of its newest secret that the cluster knows. */
  readonly secret: string;
  /** The users whose tokens it may have had, as long as these tokens work. */
  readonly users: readonly { readonly name: string; readonly tokenSha256: string }[];
  /** The operator has asked for a new secret. */
  readonly isTheft: boolean;
}

export interface NodeState extends LoadedCredentials {
  readonly id: string;
  readonly isMember: boolean;
  readonly tls: LoadedCertificates;
  /** The certificate in its bundle, and the `keyId` of the CA that has signed it. */
  readonly offered:
    | { readonly fingerprint: string; readonly issuer: string | undefined }
    | undefined;
  readonly uptimeSeconds: number;
}

export interface RotationState {
  readonly directory: DirectoryState;
  readonly memberCount: number;
  readonly running: readonly NodeState[];
  /** The nodes that neither report their credentials nor are left out. */
  readonly unknown: readonly string[];
  /** The members that are left out. */
  readonly dead: readonly string[];
  /** A function, because it takes time in a large cluster. */
  readonly restartVerdict: (id: string) => StopCheck["verdict"];
  /** In the accept stage: whether the clients can do without the old CA. */
  readonly areClientsReady: boolean;
  /** In the switch stage: the hosts at which nginx serves a certificate from the old CA. */
  readonly outdatedProxies: readonly string[];
  readonly retiresNow: boolean;
}

/** A change of the directory, which `kv rotate` makes itself. */
export type Transition =
  | { readonly kind: "switch-ca" }
  /** `replace`: drops the former secret like `retire`, and starts another rotation in the same step. */
  | {
      readonly kind: "retire";
      readonly secret: "retire" | "replace" | undefined;
      readonly ca: boolean;
    };

/** What the operator does, or waits for. */
export type Task =
  /** `forced` are those of `ids` that have missed a stage, so that `kv install` refuses their bundles. They come first. */
  | {
      readonly kind: "install";
      readonly ids: readonly string[];
      readonly forced: readonly string[];
    }
  | { readonly kind: "restart"; readonly id: string }
  | { readonly kind: "await-restart"; readonly id: string; readonly replace: readonly string[] }
  | { readonly kind: "await-tokens"; readonly hours: number }
  | { readonly kind: "await-nodes" | "await-clients" | "await-proxies" | "done" };

export function nextStep(state: RotationState): Transition | Task {
  const { directory, running, unknown, dead, restartVerdict } = state;
  if (unknown.length > 0) return { kind: "await-nodes" };
  const outdated = running.filter((node) => !hasInstalled(node, directory));
  if (outdated.length > 0) return installation(outdated, state);

  const stale = running.filter(
    ({ secrets, tls }) => secrets.join() !== directory.secrets.join() || tls.hasRemovedCa,
  );
  const [first] = stale;
  if (first === undefined) return nextStage(state);
  // Not only the first, whose restart may have to wait for that of a node which has missed a stage.
  const safe = stale.find(({ id }) => restartVerdict(id) === "safe");
  if (safe !== undefined) return { kind: "restart", id: safe.id };
  // The restarts wait for a replacement, and that needs a certificate. So the switch cannot wait for the restarts.
  if (dead.length > 0 && !directory.canSign && directory.caStage === "accept")
    return { kind: state.areClientsReady ? "switch-ca" : "await-clients" };
  return { kind: "await-restart", id: first.id, replace: dead };
}

/**
 * What `--start secret` does. A node accepts only two secrets, so a rotation that the lost directory began must reach
 * every node before its secret can be replaced in turn.
 */
export function secretStart({ secrets, loss }: DirectoryState): "now" | "queued" | "begun" {
  if (secrets.length < 2) return "now";
  return loss !== undefined && !loss.isTheft && loss.secret === secrets[0] ? "queued" : "begun";
}

/**
 * Whether the offered secrets are the installed ones, or those of a next stage: a new secret with the installed one as
 * the former, or no former one.
 */
export function followsSecrets(offered: readonly string[], installed: readonly string[]): boolean {
  const [secret, former] = offered;
  if (installed.length === 0 || installed[0] === former) return true;
  return secret === installed[0] && (former === undefined || former === installed[1]);
}

function hasInstalled(
  { nextSecrets, tls, offered }: NodeState,
  directory: DirectoryState,
): boolean {
  const fingerprints = (cas: typeof tls.cas): string => cas.map((it) => it.fingerprint).join();
  // The nodes keep their certificates until a rebuilt directory may sign.
  const isKept = offered === undefined && !directory.canSign;
  return (
    nextSecrets?.join() === directory.secrets.join() &&
    fingerprints(tls.cas) === fingerprints(directory.cas) &&
    (isKept || offered?.fingerprint === tls.certificate.fingerprint)
  );
}

function installation(
  outdated: readonly NodeState[],
  { directory, memberCount }: RotationState,
): Task {
  const refusing = outdated.filter(
    ({ nextSecrets = [], tls, offered }) =>
      !followsSecrets(directory.secrets, nextSecrets) ||
      undoesCaChange(directory.cas, tls.cas) ||
      (offered?.issuer !== undefined && !tls.cas.some(({ keyId }) => keyId === offered.issuer)),
  );
  // If most members refuse, it is the directory that has skipped a stage, and `kv install` is right.
  const isMinority = 2 * refusing.filter(({ isMember }) => isMember).length < memberCount;
  const forced = isMinority ? refusing.map(({ id }) => id) : [];
  return {
    kind: "install",
    ids: [...new Set([...forced, ...outdated.map(({ id }) => id)])],
    forced,
  };
}

/** Every node has completed the directory's stages. */
function nextStage(state: RotationState): Transition | Task {
  const { secrets, caStage, loss } = state.directory;
  if (caStage === "accept" && state.areClientsReady) return { kind: "switch-ca" };
  const uptimeSeconds = Math.min(...state.running.map((node) => node.uptimeSeconds));
  const hours = state.retiresNow ? 0 : Math.ceil((RETIRE_AFTER_SECONDS - uptimeSeconds) / 3_600);
  const isStolen = loss?.isTheft === true && loss.secret === secrets[0];
  const secret = isStolen ? "replace" : secrets.length > 1 ? "retire" : undefined;

  if (caStage === "accept" || state.outdatedProxies.length > 0) {
    // Retiring both together saves a round of restarts, but a stolen secret must not wait for the clients.
    if (loss?.isTheft === true && secret !== undefined && hours <= 0)
      return { kind: "retire", secret, ca: false };
    return { kind: caStage === "accept" ? "await-clients" : "await-proxies" };
  }
  if (secrets.length > 1 && hours > 0) return { kind: "await-tokens", hours };
  const ca = caStage === "switch";
  return secret === undefined && !ca ? { kind: "done" } : { kind: "retire", secret, ca };
}
