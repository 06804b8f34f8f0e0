// Rotates the secret and the CA. The directory's files say which stage is wanted, and the nodes report what they use:
//
//     stage   secret                    CA
//     accept  secret and secret-former  ca.pem has both; ca-next.key waits
//     switch                            ca.key is the new key, and signs all certificates; ca-former.pem names the old
//     retire  no secret-former          ca.pem has only the new one
//
// Invariant: the directory enters a stage only when every node has completed the one before. Otherwise a node could
// present a certificate that a peer does not trust yet, or drop the only secret that a peer has.
import { createPublicKey, randomBytes, type X509Certificate } from "node:crypto";
import process from "node:process";
import type { LoadedCertificates, LoadedCredentials } from "../../core/access/credential-status.ts";
import { assert } from "../../core/assert.ts";
import { listed } from "../../health/names.ts";
import {
  checkStop,
  withRestartCheck,
  type ClusterSnapshot,
  type NodeReport,
} from "../../health/restart/ok-to-stop.ts";
import { factsOf } from "../../node/io/files/certificate-chain.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { requireCheckable } from "../member/ok-to-stop.ts";
import { shellWord, typedPath } from "../output/quoting.ts";
import { explicitFlags } from "../settings/apply.ts";
import type { GlobalFlags } from "../settings/global-flags.ts";
import { SETTINGS } from "../settings/table.ts";
import { readCertificates } from "./bundle.ts";
import { generationOf } from "./ca-order.ts";
import { addNextCa, certFileOf, factsIn, readCa, serversOf } from "./certificates.ts";
import { changeCluster } from "./change-cluster.ts";
import type { Context } from "./context.ts";
import { FILES, type ClusterDirectory } from "./cluster-directory.ts";
import { bundleIdOf, secretsIn, servedBy, type ClusterState } from "./cluster-state.ts";
import { restartStep, updateStep } from "./install-steps.ts";
import { isMember, type Inventory, type InventoryNode } from "./inventory.ts";

/** Clients hold causal contexts, session tokens and cursors that the former secret has signed. */
const RETIRE_AFTER_SECONDS = 86_400;

export interface RotateFlags {
  readonly start?: readonly ("secret" | "ca")[];
  readonly clientsReady?: boolean;
  readonly retireNow?: boolean;
  readonly without?: readonly string[];
  readonly acceptDowntime?: boolean;
}

export interface Progress {
  /** `waiting`: there is no command to run yet. */
  readonly state: "done" | "steps" | "waiting";
  readonly summary: string;
  /** Command lines, and comments for what is done by hand. */
  readonly next: readonly string[];
}

interface Running extends LoadedCredentials {
  readonly node: InventoryNode;
  readonly report: NodeReport;
  readonly tls: LoadedCertificates;
}

interface Survey {
  readonly inventory: Inventory;
  readonly snapshot: ClusterSnapshot;
  readonly running: readonly Running[];
  /** The nodes whose state is unknown, each with the reason. */
  readonly unknown: ReadonlyMap<string, string>;
  /** Those of them that respond and are members or have a bundle. They cannot be left out. */
  readonly unreported: readonly string[];
}

/** Advances the directory as far as is safe. @returns what the operator does next */
export async function rotate(flags: RotateFlags, context: Context): Promise<Progress> {
  const { directory, output } = context;
  let gate: Progress | undefined;
  const { state, configs } = await changeCluster(async (found) => {
    const survey = surveyOf(found, flags);
    if (flags.start !== undefined) await start(survey, flags.start, context);
    if ((await pendingWork(survey, flags, directory)) === undefined)
      gate = await advance(survey, flags, context);
    return found.inventory;
  }, context);
  for (const id of (flags.without ?? []).filter((it) => directory.has(it))) {
    await output.warn(
      `${id} is left out. Before it starts again, install its final bundle with --skip-check certificate,secret.`,
    );
  }
  if (configs.length > 0) await output.note(`deploy and reload: ${configs.join(", ")}`);
  const pending = gate ?? (await pendingWork(surveyOf(state, flags), flags, directory));
  const summary = `done: every node uses only the secret and the CAs in ${directory.path}`;
  return pending ?? { state: "done", summary, next: [] };
}

/** The next call, with the flags that every call needs. */
export function repeatCommand({ without }: RotateFlags, { directory, command }: Context): string {
  const words = [directory.path];
  for (const name of ["cert", "key", "tokenFile"] as const) {
    const file = explicitFlags(command).get(name);
    if (file !== undefined) words.push(SETTINGS[name].flag, typedPath(String(file), process.cwd()));
  }
  if (without !== undefined) words.push("--without", without.join());
  return `kv rotate ${words.map((word) => shellWord(word)).join(" ")}`;
}

function surveyOf({ inventory, snapshot }: ClusterState, { without = [] }: RotateFlags): Survey {
  if (snapshot === undefined) {
    const advice =
      "Repeat the command once `kv status` shows a ready node. It needs an operator's token, and --cert and --key if the nodes verify clients.";
    throw new CliError(EXIT.unreachable, "no node has reported the cluster's state", advice);
  }
  const running: Running[] = [];
  const unknown = new Map(inventory.nodes.map(({ id }) => [id, "is not connected"]));
  for (const report of snapshot.nodes) {
    const id = bundleIdOf(report);
    const node = inventory.nodes.find((one) => one.id === id);
    const loaded = report.status?.credentials?.loaded;
    if (report.status === null)
      unknown.set(id, `sends no status (${report.reason ?? report.state})`);
    else if (loaded?.tls === undefined)
      unknown.set(
        id,
        "reports no certificates, which takes release 0.10.0 and an operator's token",
      );
    else if (node === undefined)
      unknown.set(id, "was set up by hand, so change its files yourself");
    else running.push({ ...loaded, tls: loaded.tls, node, report });
  }
  for (const { node } of running) unknown.delete(node.id);
  const responding = snapshot.nodes
    .filter(({ status }) => status !== null)
    .map(bundleIdOf)
    .filter((id) => isMember(inventory, id) || inventory.nodes.some((node) => node.id === id));
  const active = responding.find((id) => without.includes(id));
  if (active !== undefined)
    throw new CliError(
      EXIT.usage,
      `${active} is running, so it cannot be left out`,
      "Omit it from --without.",
    );
  // Every gate would pass, and the secret and the CA's key that the members use would be erased.
  if (inventory.members.every(({ id }) => without.includes(id)))
    throw new CliError(EXIT.usage, "--without leaves no member", "Start the members first.");
  for (const id of without) unknown.delete(id);
  const unreported = responding.filter((id) => unknown.has(id));
  return { inventory, snapshot, running, unknown, unreported };
}

/** Starts the kinds that have not begun. */
async function start(
  { inventory: { name }, unreported }: Survey,
  wanted: NonNullable<RotateFlags["start"]>,
  { directory, output }: Context,
): Promise<void> {
  if (unreported.length > 0)
    throw new CliError(
      EXIT.conflict,
      `cannot start, because no certificates are reported by ${listed(unreported)}`,
      "Upgrade every node to 0.10.0 or later first, and use an operator's token.",
    );
  const marks = { secret: [FILES.formerSecret], ca: [FILES.nextCaKey, FILES.formerCa] };
  const kinds = wanted.filter((kind) => !marks[kind].some((file) => directory.has(file)));
  const begun = wanted.find((kind) => !kinds.includes(kind));
  if (begun !== undefined) {
    const message = `the rotation of the ${begun === "ca" ? "CA" : begun} has already started`;
    const advice = `Continue with \`kv rotate ${shellWord(directory.path)}\`.`;
    if (kinds.length === 0) throw new CliError(EXIT.conflict, message, advice);
    await output.warn(`${message}, and continues`);
  }
  if (kinds.includes("ca")) await addNextCa(directory, name);
  if (!kinds.includes("secret")) return;
  // The former secret goes first, so that an interruption never loses the secret in use.
  await directory.write(FILES.formerSecret, await directory.read(FILES.secret));
  await directory.write(FILES.secret, `${randomBytes(32).toString("hex")}\n`);
}

/** @returns undefined if every node has completed the directory's stage */
async function pendingWork(
  { running, snapshot, unknown, unreported }: Survey,
  flags: RotateFlags,
  directory: ClusterDirectory,
): Promise<Progress | undefined> {
  if (unknown.size > 0) {
    const reasons = [...unknown].map((entry) => entry.join(" ")).join("; ");
    return waiting(`Waiting: ${reasons}.`, [
      unreported.length > 0
        ? `# Upgrade ${listed(unreported)}, or use an operator's token. Then repeat this command.`
        : `# Repeat this command. Only if that will not change, add --without ${[...unknown.keys()].join()}.`,
    ]);
  }
  const secrets = (await secretsIn(directory)).join();
  const cas = (await factsIn(directory, FILES.ca)).map((it) => it.fingerprint).join();
  const outdated = new Set<InventoryNode>();
  for (const { node, nextSecrets, tls } of running) {
    const [own] = await factsIn(directory, certFileOf(node.id));
    // A rebuilt directory has no certificates until its CA may sign.
    const isKept = own === undefined && !directory.has(FILES.caKey);
    const isInstalled =
      nextSecrets?.join() === secrets &&
      tls.cas.map((it) => it.fingerprint).join() === cas &&
      (isKept || own?.fingerprint === tls.certificate.fingerprint);
    if (!isInstalled) outdated.add(node);
  }
  if (outdated.size > 0) {
    const unusable = running.flatMap(({ node, report }) =>
      (report.status?.credentials?.unusable ?? []).map(({ reason }) => `# ${node.id}: ${reason}`),
    );
    const steps = [...outdated].map((node) => updateStep(directory, node));
    return {
      state: "steps",
      summary: "Install the bundles, and restart no node yet.",
      next: [...steps, ...unusable],
    };
  }
  const stale = running.find((it) => it.secrets.join() !== secrets || it.tls.hasRemovedCa);
  return stale && restartOf(stale, snapshot, flags);
}

function restartOf(
  stale: Running,
  snapshot: ClusterSnapshot,
  { acceptDowntime = false, without = [] }: RotateFlags,
): Progress {
  const ids = [stale.report.node];
  requireCheckable(snapshot, ids);
  const check = withRestartCheck(checkStop(snapshot, ids, acceptDowntime), snapshot, ids);
  const { id } = stale.node;
  if (check.verdict === "safe")
    return {
      state: "steps",
      summary: `It is safe to restart ${id}.`,
      next: [restartStep(stale.node)],
    };
  const dead = without.filter((it) => snapshot.source.members.some((member) => member.id === it));
  const repeat =
    dead.length === 0
      ? "Repeat this command."
      : `Repeat this command. If the quorums need ${listed(dead)}, first follow docs/operate/recovery.md#replace-a-dead-node, and omit --without.`;
  const advice =
    check.verdict === "downtime" ? "If these requests may fail, add --accept-downtime." : repeat;
  return waiting(`Waiting to restart ${id}: ${[...check.causes, ...check.effects].join("; ")}.`, [
    `# ${advice}`,
  ]);
}

/** Enters the next stage, if there is one. @returns what must happen first */
async function advance(
  survey: Survey,
  flags: RotateFlags,
  context: Context,
): Promise<Progress | undefined> {
  const { directory } = context;
  const again = repeatCommand(flags, context);
  if (directory.has(FILES.nextCaKey)) {
    const gate = await pendingClients(survey, flags, context);
    if (gate === undefined) await switchCa(survey, context);
    return gate;
  }
  if (directory.has(FILES.formerCa)) {
    const behind = await outdatedProxies(survey.inventory, directory);
    if (behind.length > 0)
      return waiting(`nginx at ${listed(behind)} serves another certificate.`, [
        `# Deploy and reload ${nginxFiles(directory)}, then repeat this command.`,
      ]);
  }
  const uptimeSeconds = Math.min(
    ...survey.running.map((it) => it.report.process?.uptimeSeconds ?? 0),
  );
  const hours = Math.ceil((RETIRE_AFTER_SECONDS - uptimeSeconds) / 3_600);
  if (directory.has(FILES.formerSecret) && hours > 0 && flags.retireNow !== true) {
    return waiting(
      "Clients may still hold causal contexts, session tokens and cursors that the old secret has signed.",
      [
        `# Repeat this command in ${hours} h. To reject them at once, as after a leak: ${again} --retire-now`,
      ],
    );
  }
  if (directory.has(FILES.formerCa)) await retireCa(survey, context);
  await directory.remove(FILES.formerSecret);
  return undefined;
}

/** @returns undefined once the clients can do without the old CA, as far as `kv` can tell */
async function pendingClients(
  survey: Survey,
  flags: RotateFlags,
  context: Context,
): Promise<Progress | undefined> {
  const { directory, command } = context;
  const trust = `# Give ${directory.pathOf(FILES.ca)}, which has both CAs, to every client, nginx, Prometheus and mirror site.`;
  const confirm = `# Once they have loaded it: ${repeatCommand(flags, context)} --clients-ready`;
  const summary = "The nodes trust the new CA, but your clients must trust it too.";
  if (survey.running.every((it) => it.report.status?.access?.clients !== "verified"))
    return flags.clientsReady === true ? undefined : waiting(summary, [trust, confirm]);
  // OpenSSL signs with the first certificate of a file, which in ca.pem is the old one.
  await directory.write(FILES.nextCa, (await readCa(directory, FILES.nextCaKey)).pem);
  const sign = `# Give every client, also kv and nginx, a certificate signed with ${directory.pathOf(FILES.nextCa)} and ${directory.pathOf(FILES.nextCaKey)}.`;
  if (flags.clientsReady !== true) return waiting(summary, [trust, sign, confirm]);
  const { cert } = command.optsWithGlobals<GlobalFlags>();
  const chain = cert === undefined ? [] : await readCertificates(cert);
  const former = await formerCas(survey, directory);
  if (!chain.some((own) => former.some((ca) => own.verify(ca.publicKey)))) return undefined;
  return waiting(`Your own certificate ${cert} is from the old CA, so the nodes would reject it.`, [
    sign,
    confirm,
  ]);
}

/** The CAs that the next one replaces. Any other is the operator's own, and stays. */
async function formerCas(
  { running }: Survey,
  directory: ClusterDirectory,
): Promise<readonly X509Certificate[]> {
  const next = await readCa(directory, FILES.nextCaKey);
  const cas = await readCertificates(directory.pathOf(FILES.ca));
  return cas.filter(
    (ca) =>
      !ca.checkPrivateKey(next.key) &&
      (generationOf(factsOf(ca)) > 0 ||
        running.some(({ tls }) => tls.chain.includes(factsOf(ca).keyId))),
  );
}

/** The old keys go too, because they may have leaked. `changeCluster` then issues what is missing. */
async function switchCa(survey: Survey, { directory, output }: Context): Promise<void> {
  await directory.write(FILES.formerCa, (await formerCas(survey, directory)).join(""));
  await directory.remove(FILES.nextCa);
  for (const { certFile, keyFile } of serversOf(survey.inventory))
    for (const file of [certFile, keyFile]) await directory.remove(file);
  await directory.rename(FILES.nextCaKey, FILES.caKey);
  await output.warn(`if you use nginx, deploy and reload ${nginxFiles(directory)}`);
}

async function retireCa({ running }: Survey, { directory, output }: Context): Promise<void> {
  const former = (await factsIn(directory, FILES.formerCa)).map(({ keyId }) => keyId);
  const cas = await readCertificates(directory.pathOf(FILES.ca));
  const kept = cas.filter((ca) => !former.includes(factsOf(ca).keyId));
  assert(
    running.every(({ tls }) => kept.some((ca) => tls.chain.includes(factsOf(ca).keyId))),
    "every node has a certificate from a CA that stays",
  );
  await directory.write(FILES.ca, kept.join(""));
  await directory.remove(FILES.formerCa);
  await output.warn(
    `your clients trust the old CA until you give them ${directory.pathOf(FILES.ca)} again`,
  );
}

/** A proxy with a certificate from another CA does not depend on the rotation. */
async function outdatedProxies(
  { proxy }: Inventory,
  directory: ClusterDirectory,
): Promise<readonly string[]> {
  const { key } = await readCa(directory);
  const served = await Promise.all(
    proxy.hosts.map((host) => servedBy({ ...proxy, host }, directory)),
  );
  return proxy.hosts.filter(
    (_, at) => typeof served[at] === "object" && !served[at].verify(createPublicKey(key)),
  );
}

function nginxFiles(directory: ClusterDirectory): string {
  return listed([FILES.nginxCert, FILES.nginxKey].map((file) => directory.pathOf(file)));
}

function waiting(summary: string, next: readonly string[]): Progress {
  return { state: "waiting", summary, next };
}
