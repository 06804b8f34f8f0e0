// Whether the bundle conflicts with what is installed or stored here. Each check yields its problems, with advice.
import { X509Certificate } from "node:crypto";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { createSecureContext } from "node:tls";
import { messageOf } from "../../core/errors.ts";
import { factsOf } from "../../node/io/files/certificate-chain.ts";
import { certificateProblem, dateProblem } from "../../node/io/files/certificate-check.ts";
import { shellWord } from "../output/quoting.ts";
import { ROTATION_COMPLETE } from "../../core/config/config.ts";
import {
  BUNDLE_FILES,
  FORMER_SECRET_FILE,
  readCertificate,
  readCertificates,
  REVISION_FILE,
  revisionOf,
} from "../provision/bundle.ts";
import { undoesCaChange } from "../provision/ca-order.ts";
import { REBUILD } from "../provision/cluster-directory.ts";
import { followsSecrets } from "../provision/rotation-plan.ts";
import { parseConfigFile } from "../serve-options.ts";
import { ifPresent, textOf, type Installation } from "./installation.ts";
import {
  CONFIG_FOLDER,
  DATA_DEFAULT,
  ENV_FILE,
  SERVICE,
  UNIT_FILE,
  UNIT_MARK,
  USERADD,
} from "./unit.ts";

const COPY_CURRENT = "Run `kv init DIR --update`, and copy the bundle again.";

/** A running node may have the only copy of some data, so nothing suggests moving that away. */
function otherNodeAdvice(isRunning: boolean): string {
  return isRunning
    ? `That node is running, so install its own bundle here. ${REBUILD}`
    : `If that node is no longer needed, run \`systemctl disable ${SERVICE}\`, and move its unit, its data and ${CONFIG_FOLDER} away.`;
}

export function* checkIdentity({
  machine,
  bundle,
  config,
  service,
  isRunning,
}: Installation): Generator<string> {
  const advice = otherNodeAdvice(isRunning);
  const unitFile = service["FragmentPath"] || UNIT_FILE;
  if (textOf(machine.root, unitFile)?.startsWith(UNIT_MARK) === false)
    yield `${unitFile} was not written by kv install. ${isRunning ? `To replace that service, first run \`systemctl stop ${SERVICE}\`.` : advice}`;
  if (config.id !== bundle.id || config.clusterId !== bundle.clusterId)
    yield `${ENV_FILE} is for ${config.clusterId}/${config.id}. ${advice}`;
  const file = join(CONFIG_FOLDER, BUNDLE_FILES.config);
  const text = textOf(machine.root, file);
  if (text === undefined) return;
  const options = parseConfigFile(text, file);
  const installed = `${options.get("clusterId")}/${options.get("id")}`;
  if (installed !== `${bundle.clusterId}/${bundle.id}`)
    yield `This machine already has the node ${installed}. ${advice}`;
}

/** A member must neither start on another's data, nor start empty while its own data is elsewhere on this machine. */
export function* checkData(installation: Installation): Generator<string> {
  const { machine, bundle, bundleData, data, installedData = data, env, account } = installation;
  if (data === undefined || installedData === undefined || bundleData === undefined) return;
  const target = join(machine.root, data);
  if ((env["KV_DATA"] ?? data) !== data)
    yield `KV_DATA in ${ENV_FILE} overrides --data. Remove it.`;
  if (installedData !== data && installation.isRunning)
    yield `The node is running on ${installedData}. Stop it before you move its data.`;
  if (isEmpty(target)) {
    for (const other of new Set([bundleData, join(machine.root, installedData)])) {
      const move = `mkdir -p ${shellWord(data)} && mv ${shellWord(other)}/* ${shellWord(data)}`;
      if (!isEmpty(other))
        yield `The node has data in ${other}. Stop the node, then run \`${move}\` as root.`;
    }
    return;
  }
  const owner = textOf(target, "db/OWNER")?.trim();
  const isOwned = statSync(target).uid === account?.uid;
  if (owner && owner !== `${bundle.clusterId}/${bundle.id}`)
    yield `${data} has the data of ${owner}. ${installation.isRunning ? "That node is running, so leave it there." : "Move it away, or choose another --data."}`;
  else if (!isOwned && owner === undefined)
    yield `${data} has files, but no node's data. Choose an empty directory with --data.`;
  // systemd itself hands the default directory over to the account.
  else if (!isOwned && data !== DATA_DEFAULT) {
    const create = account === undefined ? `${USERADD} && ` : "";
    yield `${data} belongs to another account. Run \`${create}chown -R ${SERVICE}: ${shellWord(data)}\`.`;
  }
}

/** A running node would reject such files, but then fail at its next start. */
export async function* checkKeyPair({
  source,
  keyPairFolder,
  bundle,
  config,
}: Installation): AsyncGenerator<string> {
  const { tlsCert, tlsKey, tlsCa } = BUNDLE_FILES;
  const ca = (await readCertificates(join(source, tlsCa))).join("");
  // An empty text would mean that there is no key to check.
  const pem = {
    cert: textOf(keyPairFolder, tlsCert) ?? "",
    key: `${textOf(keyPairFolder, tlsKey)}\n`,
    ca,
  };
  try {
    createSecureContext(pem);
  } catch (error) {
    yield `${tlsKey} is not the key of ${tlsCert} (${messageOf(error)}). Copy the bundle again.`;
    return;
  }
  const wallMs = Date.now();
  // The CA file of a single member may be for its clients only.
  const problem = config.peers.some(({ id }) => id !== bundle.id)
    ? await certificateProblem(pem, { host: bundle.host, isClient: true, wallMs })
    : dateProblem(new X509Certificate(pem.cert), wallMs);
  if (problem !== undefined)
    yield `The bundle's certificate ${problem}. Check the clocks here and on your workstation, run \`kv cert renew DIR\` there, and copy the bundle again.`;
}

/** An earlier copy of the bundle, or one from an outdated directory, must not undo what was installed since. */
export async function* checkRenewal(installation: Installation): AsyncGenerator<string> {
  const { machine, source, keyPairFolder } = installation;
  const { tlsCert, tlsCa } = BUNDLE_FILES;
  const [installed] = installedCertificates(machine.root, tlsCert);
  const trusted = installedCertificates(machine.root, tlsCa);
  const offered = await readCertificate(join(keyPairFolder, tlsCert));
  const offeredCas = await readCertificates(join(source, tlsCa));
  if (installed === undefined) return;
  const isKnown =
    installed.raw.equals(offered.raw) ||
    trusted.length === 0 ||
    trusted.some((ca) => offered.verify(ca.publicKey));
  // A certificate from a clock that was ahead is not a later one.
  const installedMs = Date.parse(installed.validFrom);
  const isOlder = Date.parse(offered.validFrom) < installedMs && installedMs <= Date.now();
  const revisionIn = (folder: string): number => revisionOf(textOf(folder, REVISION_FILE));
  if (!isKnown && offeredCas.some((ca) => installed.verify(ca.publicKey)))
    yield "The node does not trust the bundle's new CA yet, so it has missed a step of the rotation. Stop it first if it is running.";
  else if (!isKnown)
    yield `The installed node has another CA, so the bundle is outdated or from another cluster. ${REBUILD}`;
  else if (isOlder)
    yield `The bundle's certificate is older than the installed one. ${COPY_CURRENT}`;
  else if (undoesCaChange(offeredCas.map(factsOf), trusted.map(factsOf)))
    yield `The bundle's ${tlsCa} is older than the installed one. ${REBUILD}`;
  else if (revisionIn(source) < revisionIn(join(machine.root, CONFIG_FOLDER)))
    yield `The bundle is older than the installed one. ${REBUILD}`;
}

export function* checkSecret({ machine, source }: Installation): Generator<string> {
  const secretsIn = (folder: string): readonly string[] =>
    [BUNDLE_FILES.secretFile, FORMER_SECRET_FILE]
      .flatMap((name) => textOf(folder, name)?.trim() ?? [])
      .filter((text) => text !== ROTATION_COMPLETE);
  if (!followsSecrets(secretsIn(source), secretsIn(join(machine.root, CONFIG_FOLDER))))
    yield `The bundle's secrets are not those in ${CONFIG_FOLDER}, nor their next rotation. Use the bundle that \`kv rotate DIR\` names.`;
}

/** The root of a new file system counts as empty. */
export function isEmpty(folder: string): boolean {
  const names = ifPresent(folder, (path) => readdirSync(path)) ?? [];
  return names.every((name) => name === "lost+found");
}

function installedCertificates(root: string, name: string): readonly X509Certificate[] {
  const pem = textOf(root, CONFIG_FOLDER, name) ?? "";
  try {
    return (pem.match(/-----BEGIN [^]+?-----END .*/g) ?? []).map((it) => new X509Certificate(it));
  } catch {
    // The bundle repairs a missing or corrupt file.
    return [];
  }
}
