// The changes that an installation still needs. They follow from the machine's state, so a repetition completes an
// interrupted run.
import { chmodSync, chownSync, mkdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { assert } from "../../core/assert.ts";
import { changeFile } from "../files/change-file.ts";
import { shellWord } from "../output/quoting.ts";
import {
  BUNDLE_FILES,
  FORMER_SECRET_FILE,
  KEY_PAIR,
  PROXY_FILE,
  REVISION_FILE,
} from "../provision/bundle.ts";
import { parseConfigFile } from "../serve-options.ts";
import { isEmpty } from "./conflict-checks.ts";
import { accountOf, ifPresent, textOf, type Installation } from "./installation.ts";
import type { Machine } from "./machine.ts";
import {
  CONFIG_FOLDER,
  DATA_DEFAULT,
  ENV_FILE,
  SERVICE,
  UNIT_FILE,
  unitOf,
  USERADD,
} from "./unit.ts";

const READ_AT_START = new Set([BUNDLE_FILES.config, BUNDLE_FILES.secretFile, FORMER_SECRET_FILE]);
const ENV_TEXT = `# Your options for this node, such as KV_LOG_LEVEL=debug; \`kv help serve\` lists them.
# They override node.json at the next start. \`kv install\` keeps this file.
`;

export interface Step {
  readonly text: string;
  readonly needsRestart?: boolean;
  /** A running node would report the missing file, and `kv member ok-to-stop` would then refuse the restart. */
  readonly needsStop?: boolean;
  readonly apply: () => Promise<void> | void;
}

export function* stepsOf(installation: Installation): Generator<Step> {
  const { machine, account, config, data, searchPath, service } = installation;
  const { root, packageFolder } = machine;
  if (account === undefined) yield command(machine, USERADD);
  yield* configSteps(installation);
  // systemd creates the default directory.
  if (data !== undefined && data !== DATA_DEFAULT) yield* dataSteps(installation, data);
  const template = readFileSync(
    join(root, packageFolder, "deploy/systemd/quorate.service"),
    "utf8",
  );
  const ports = [config.listen.port, ...(config.role === "member" ? [config.peerListen.port] : [])];
  const unit = unitOf(template, { packageFolder, searchPath, data, ports });
  const installed = textOf(root, UNIT_FILE);
  if (installed !== unit) {
    const apply = (): Promise<void> => replace(join(root, UNIT_FILE), unit, 0o644);
    yield { text: `write ${UNIT_FILE}`, needsRestart: true, apply };
  }
  if (installed !== unit || service["NeedDaemonReload"] === "yes")
    yield command(machine, "systemctl daemon-reload");
  if (service["UnitFileState"] !== "enabled") yield command(machine, `systemctl enable ${SERVICE}`);
  if (!installation.isRunning) yield command(machine, `systemctl start ${SERVICE}`);
}

/** The files belong to root, so that the node can read them but not change them. */
function* configSteps({ machine, source, keyPairFolder, account }: Installation): Generator<Step> {
  const isShared = (path: string, mode: number): boolean => {
    const stats = ifPresent(path, (it) => statSync(it));
    return stats !== undefined && stats.gid === account?.gid && (stats.mode & 0o777) === mode;
  };
  const share = async (path: string, mode: number): Promise<void> => {
    const gid = (account ?? (await accountOf(machine)))?.gid;
    assert(gid !== undefined, "the account has been created");
    chownSync(path, -1, gid);
    chmodSync(path, mode);
  };
  const folder = join(machine.root, CONFIG_FOLDER);
  if (!isShared(folder, 0o750)) {
    const apply = (): Promise<void> => {
      mkdirSync(folder, { recursive: true, mode: 0o700 });
      return share(folder, 0o750);
    };
    yield { text: `set up ${CONFIG_FOLDER}, readable for the group ${SERVICE}`, apply };
  }
  // The former secret goes first, so that an interrupted rotation never loses the secret in use.
  for (const name of [
    FORMER_SECRET_FILE,
    ...Object.values(BUNDLE_FILES),
    PROXY_FILE,
    REVISION_FILE,
  ]) {
    const path = join(folder, name);
    const text = textOf(KEY_PAIR.includes(name) ? keyPairFolder : source, name);
    const hasChanged = text !== textOf(path);
    if (!hasChanged && (text === undefined || isShared(path, 0o640))) continue;
    yield {
      text: `${text === undefined ? "remove" : "write"} ${CONFIG_FOLDER}/${name}${name === BUNDLE_FILES.config ? changedOptions(textOf(path), text) : ""}`,
      needsRestart: hasChanged && READ_AT_START.has(name),
      needsStop: text === undefined && name === FORMER_SECRET_FILE,
      apply: () =>
        text === undefined
          ? rmSync(path)
          : replace(path, text, 0o600).then(() => share(path, 0o640)),
    };
  }
  const envFile = join(machine.root, ENV_FILE);
  if (textOf(envFile) === undefined)
    yield { text: `write ${ENV_FILE}`, apply: () => replace(envFile, ENV_TEXT, 0o600) };
}

/** Names what an edit on this machine loses, or one that a rebuilt directory does not know of. */
function changedOptions(installed: string | undefined, offered = "{}"): string {
  const { config } = BUNDLE_FILES;
  const wanted = parseConfigFile(offered, config);
  const lost = [...parseConfigFile(installed ?? "{}", config)]
    .filter(([option, value]) => wanted.get(option) !== value)
    .map(([option, value]) => (option.startsWith("secret") ? option : `${option}=${value}`));
  return lost.length === 0 ? "" : `, which replaces ${lost.join(" and ")}`;
}

/** Only an empty directory gets a new owner and mode. A mistyped `--data /var` would otherwise break the machine. */
function* dataSteps({ machine, account }: Installation, data: string): Generator<Step> {
  const path = join(machine.root, data);
  if (account !== undefined && ifPresent(path, (it) => statSync(it).uid) === account.uid) return;
  assert(isEmpty(path), "the checks refuse another account's directory unless it is empty");
  yield command(machine, `install -d -m 700 -o ${SERVICE} -g ${SERVICE}`, path);
}

function replace(path: string, text: string, mode: number): Promise<void> {
  return changeFile(path, async () => text, { file: mode, folder: 0o755, isShared: true });
}

function command(machine: Machine, line: string, ...paths: readonly string[]): Step {
  const apply = async (): Promise<void> => {
    const { ok, text } = await machine.run([...line.split(" "), ...paths]);
    if (!ok) throw new Error(text);
  };
  return { text: [line, ...paths.map(shellWord)].join(" "), apply };
}
