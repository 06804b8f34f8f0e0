// Derives the unit of `kv install` from deploy/systemd/quorate.service, so that the sandbox is defined once.
import { assert } from "../../core/assert.ts";

/** The name of the service, its account and its group. */
export const SERVICE = "quorate";
export const USERADD = `useradd --system --user-group --shell /usr/sbin/nologin ${SERVICE}`;
export const CONFIG_FOLDER = "/etc/quorate";
export const ENV_FILE = `${CONFIG_FOLDER}/quorate.env`;
export const UNIT_FILE = "/etc/systemd/system/quorate.service";
export const DATA_DEFAULT = "/var/lib/quorate";
/** Later releases recognise their units by this text. */
export const UNIT_MARK = "# Written by `kv install`";

const UNPRIVILEGED_PORT_MIN = 1_024;

interface UnitOptions {
  readonly packageFolder: string;
  readonly searchPath: string;
  /** Undefined for a coordinator-only node. */
  readonly data: string | undefined;
  /** The ports on which the node listens. */
  readonly ports: readonly number[];
}

export function unitOf(
  template: string,
  { packageFolder, searchPath, data, ports }: UnitOptions,
): string {
  const docs = encodeURI(`file:${packageFolder}/docs/operate/install.md`).replaceAll("%", "%%");
  // Without the dependency, the node could start before its disk is mounted.
  const mount = data === undefined ? "" : `\nRequiresMountsFor="${data}"`;
  const start = `ExecStart="${packageFolder}/kv" serve ${CONFIG_FOLDER}`;
  const edits: [RegExp, string][] = [
    [/^#.*/, `${UNIT_MARK}, which overwrites changes to this file.`],
    [/^Documentation=.*/m, `Documentation=${docs}${mount}`],
    [/^ExecStart=.*/m, `${start}\nEnvironment="PATH=${searchPath}"`],
    // The node reads the secret from the bundle. These are also the only lines that need systemd 251.
    [/^#.*\nLoadCredential=.*\nEnvironment=KV_SECRET_FILE=.*\n/m, ""],
    [/^Environment=KV_DATA=.*\n/m, data === undefined ? "" : `Environment="KV_DATA=${data}"\n`],
  ];
  if (data === undefined) edits.push([/^#.*\nEnvironment=KV_WORKERS=.*\n/m, ""]);
  if (data !== DATA_DEFAULT) {
    edits.push([
      /^(?:StateDirectory.*\n)+/m,
      data === undefined ? "" : `ReadWritePaths="${data}"\n`,
    ]);
  }
  if (ports.some((port) => port > 0 && port < UNPRIVILEGED_PORT_MIN)) {
    const capability = "CAP_NET_BIND_SERVICE";
    edits.push(
      [
        /^CapabilityBoundingSet=$/m,
        `CapabilityBoundingSet=${capability}\nAmbientCapabilities=${capability}`,
      ],
      // A capability in a private user namespace does not apply to the machine's network.
      [/^PrivateUsers=.*\n/m, ""],
    );
  }
  return edits.reduce((unit, [lines, replacement]) => {
    assert(lines.test(unit), `quorate.service has lines that match ${lines.source}`);
    return unit.replace(lines, () => replacement);
  }, template);
}

export function dataOfUnit(unit: string): string | undefined {
  return /^Environment="KV_DATA=(.*)"$/m.exec(unit)?.[1];
}

/** @returns why the service cannot use this path, or undefined if it can. */
export function pathProblem(path: string): string | undefined {
  const hidden = /^\/(?:home|root|run\/user|tmp|var\/tmp)(?=\/|$)/.exec(path)?.[0];
  if (hidden !== undefined) return `${path} is in ${hidden}, which the service's sandbox hides`;
  const special = /["'\\$%:\p{Cc}]/u.exec(path)?.[0];
  return special && `${path} contains ${JSON.stringify(special)}, which is special in a unit`;
}
