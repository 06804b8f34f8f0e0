// Whether the bundle conflicts with what is installed or stored here. Each check yields its problems, with advice.
import { X509Certificate } from "node:crypto";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { createSecureContext } from "node:tls";
import { messageOf } from "../../core/errors.ts";
import { shellWord } from "../output/quoting.ts";
import { ROTATION_COMPLETE } from "../../core/config/config.ts";
import { BUNDLE_FILES, FORMER_SECRET_FILE, readCertificate } from "../provision/bundle.ts";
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

const UNINSTALL = `If that node is no longer needed, run \`systemctl disable --now ${SERVICE}\`, and move its unit, its data and ${CONFIG_FOLDER} away.`;

export function* checkIdentity({
  machine,
  bundle,
  config,
  service,
}: Installation): Generator<string> {
  const unitFile = service["FragmentPath"] || UNIT_FILE;
  if (textOf(machine.root, unitFile)?.startsWith(UNIT_MARK) === false)
    yield `${unitFile} was not written by kv install. ${UNINSTALL}`;
  if (config.id !== bundle.id || config.clusterId !== bundle.clusterId)
    yield `${ENV_FILE} is for ${config.clusterId}/${config.id}. ${UNINSTALL}`;
  const file = join(CONFIG_FOLDER, BUNDLE_FILES.config);
  const text = textOf(machine.root, file);
  if (text === undefined) return;
  const options = parseConfigFile(text, file);
  const installed = `${options.get("clusterId")}/${options.get("id")}`;
  if (installed !== `${bundle.clusterId}/${bundle.id}`)
    yield `This machine already has the node ${installed}. ${UNINSTALL}`;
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
    yield `${data} has the data of ${owner}. Move it away, or choose another --data.`;
  else if (!isOwned && owner === undefined)
    yield `${data} has files, but no node's data. Choose an empty directory with --data.`;
  // systemd itself hands the default directory over to the account.
  else if (!isOwned && data !== DATA_DEFAULT) {
    const create = account === undefined ? `${USERADD} && ` : "";
    yield `${data} belongs to another account. Run \`${create}chown -R ${SERVICE}: ${shellWord(data)}\`.`;
  }
}

/** A running node would reject such files, but then fail at its next start. */
export async function* checkKeyPair({ source }: Installation): AsyncGenerator<string> {
  const { tlsCert, tlsKey, tlsCa } = BUNDLE_FILES;
  await readCertificate(join(source, tlsCa));
  const { validTo } = await readCertificate(join(source, tlsCert));
  if (Date.parse(validTo) < Date.now())
    yield `The bundle's certificate expired on ${validTo}. Run \`kv cert renew\`, and copy the bundle again.`;
  try {
    // An empty text would mean that there is no key to check.
    createSecureContext({ cert: textOf(source, tlsCert), key: `${textOf(source, tlsKey)}\n` });
  } catch (error) {
    yield `${tlsKey} is not the key of ${tlsCert} (${messageOf(error)}). Copy the bundle again.`;
  }
}

export async function* checkRenewal({ machine, source }: Installation): AsyncGenerator<string> {
  const [installed] = installedCertificates(machine.root, BUNDLE_FILES.tlsCert);
  const trusted = installedCertificates(machine.root, BUNDLE_FILES.tlsCa);
  const offered = await readCertificate(join(source, BUNDLE_FILES.tlsCert));
  if (installed === undefined || installed.raw.equals(offered.raw)) return;
  if (trusted.length > 0 && !trusted.some((ca) => offered.verify(ca.publicKey)))
    yield `The installed node has another CA, so it belongs to another cluster. ${UNINSTALL}`;
  else if (Date.parse(offered.validFrom) < Date.parse(installed.validFrom))
    yield "The bundle's certificate is older than the installed one. Copy the current bundle.";
}

/** Allows only the two steps of a rotation: a new secret with the installed one as the former, then no former one. */
export function* checkSecret({ machine, source }: Installation): Generator<string> {
  const secretsIn = (folder: string): readonly (string | undefined)[] =>
    [BUNDLE_FILES.secretFile, FORMER_SECRET_FILE].map((name) => textOf(folder, name)?.trim());
  const [installed, installedFormer] = secretsIn(join(machine.root, CONFIG_FOLDER));
  const [secret, former = ROTATION_COMPLETE] = secretsIn(source);
  if (installed === undefined || installed === former) return;
  if (secret !== installed || (former !== ROTATION_COMPLETE && former !== installedFormer))
    yield `The bundle's secrets are not those in ${CONFIG_FOLDER}, nor their next rotation. Use a bundle with the current secret.`;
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
