import { InvalidArgumentError, type Command } from "commander";
import { parseAddress } from "../../../core/address.ts";
import { isLoopback } from "../../../core/config/parse-config.ts";
import { messageOf } from "../../../core/errors.ts";
import { CliError, EXIT } from "../../exit-code.ts";
import type { KvCommand } from "../../kv-command.ts";
import type { Output } from "../../output/output.ts";
import { shellWord } from "../../output/quoting.ts";
import { reportCertificates, type CertificateReport } from "../../provision/certificate-report.ts";
import { DAYS_DEFAULT, DAYS_MAX, readCa, renewCaIfDue } from "../../provision/certificates.ts";
import { changeCluster } from "../../provision/change-cluster.ts";
import type { Context } from "../../provision/context.ts";
import { ClusterDirectory, FILES } from "../../provision/cluster-directory.ts";
import type { ClusterState } from "../../provision/cluster-state.ts";
import { installStep, stepsText, updateStep } from "../../provision/install-steps.ts";
import { isMember, type Inventory } from "../../provision/inventory.ts";
import type { Shell } from "../../shell.ts";

const DIRECTORY = "the directory that `kv init` created";

export function addCertCommands(program: KvCommand, shell: Shell): void {
  const withContext =
    <Flags>(action: (context: Context, flags: Flags) => Promise<number>) =>
    (output: Output, path: string, flags: Flags, command: Command): Promise<number> =>
      action({ directory: new ClusterDirectory(path), command, output, shell }, flags);
  const group = program
    .command("cert")
    .summary("show and renew certificates")
    .description("Shows and renews the certificates that `kv init` created.")
    .examples("kv cert show prod", "kv cert renew prod");
  group
    .command("show")
    .argument("<DIR>", DIRECTORY)
    .summary("show what expires when")
    .description(
      "Shows when each certificate in the directory expires, and the one that each node serves; also nginx's, if " +
        "`kv init` had --proxy. Exits with 9 if one expires soon, is invalid, missing or not installed, or cannot be checked.",
    )
    .option("--warn-days <DAYS>", "fail if a certificate expires within this time", parseDays, 30)
    .examples("kv cert show prod", "kv cert show prod --warn-days 90 -o json")
    .run(withContext(show));
  group
    .command("renew")
    .argument("<DIR>", DIRECTORY)
    .summary("renew all certificates")
    .description(
      "Renews the certificates of all nodes and of nginx in the directory, and the CA's in about its last three years. " +
        "The keys stay, so old and new certificates work together. Nodes load them without a restart.",
    )
    .option(
      "--days <DAYS>",
      "the longest validity; expiry dates are staggered",
      parseDays,
      DAYS_DEFAULT,
    )
    .examples("kv cert renew prod")
    .run(withContext(renew));
}

async function show(context: Context, flags: { readonly warnDays: number }): Promise<number> {
  const { directory, output } = context;
  const { certificates, inventory } = await reportCertificates(context, flags.warnDays).catch(
    (error: unknown) => {
      // For this command, an outdated directory is a finding.
      if (!(error instanceof CliError) || error.exitCode !== EXIT.conflict) throw error;
      throw new CliError(EXIT.checkFailed, error.message, error.advice);
    },
  );
  const rows = certificates.map(({ name, address, expiresAt, servedExpiresAt, state }) => [
    name,
    address ?? "-",
    ...[expiresAt, servedExpiresAt].map((time) => time?.slice(0, 10) ?? "-"),
    state,
  ]);
  const head = ["NAME", "ADDRESS", "FILE EXPIRES", "SERVED EXPIRES", "STATE"];
  await output.list({ certificates }, certificates, () => output.table(head, rows));
  const problems = certificates.filter(({ state }) => state !== "ok");
  for (const advice of new Set(problems.map((one) => adviceFor(one, directory, inventory))))
    await output.warn(advice);
  // Only a warning, because the CA's key may be kept offline.
  await readCa(directory).catch((error: unknown) =>
    output.warn(
      `the certificates cannot be renewed here: ${messageOf(error)}. ${error instanceof CliError ? (error.advice ?? "") : ""}`.trim(),
    ),
  );
  return problems.length === 0 ? EXIT.ok : EXIT.checkFailed;
}

function adviceFor(
  { name, address, state, reason }: CertificateReport,
  directory: ClusterDirectory,
  inventory: Inventory,
): string {
  const path = shellWord(directory.path);
  const place = address === null ? undefined : parseAddress(address);
  if (state === "unreachable") {
    const gone = name === "nginx" ? place?.host : name;
    const flags = isMember(inventory, name) ? `--replace ${name}=HOST` : `--forget ${gone}`;
    return `cannot check ${name}: ${reason}. Start it, or if it is gone: kv init ${path} ${flags}`;
  }
  if (state === "missing") {
    const command = directory.has(FILES.caKey) ? `kv init ${path} --update` : `kv rotate ${path}`;
    return `${path} has no certificate for ${name}: ${command}`;
  }
  if (state === "invalid")
    return `the certificate of ${name} ${reason}. Check the clock, then: kv cert renew ${path}`;
  if (state !== "not-installed" || place === undefined)
    return `renew the certificates: kv cert renew ${path}`;
  return name === "nginx"
    ? `nginx at ${place.host} serves another certificate: deploy ${directory.pathOf(FILES.nginxCert)} and ${FILES.nginxKey}, and reload it`
    : `${name} serves other certificates: ${updateStep(directory, { ...place, id: name })}`;
}

/** Also works if no node can be reached, as after the certificates have expired. */
async function renew(context: Context, { days }: { readonly days: number }): Promise<number> {
  const { directory, output } = context;
  const { path } = directory;
  let caRenewed = false;
  const edit = async ({ inventory }: ClusterState): Promise<Inventory> => {
    caRenewed = await renewCaIfDue(directory, inventory);
    return inventory;
  };
  const {
    inventory: { nodes },
    configs,
  } = await changeCluster(edit, context, { renewalDays: days });
  const caStep = `# The CA was renewed too: give ${directory.pathOf(FILES.ca)} to all clients, nginx and Prometheus.`;
  const next = [
    // A node on loopback runs from its bundle in this directory.
    ...nodes.filter((node) => !isLoopback(node)).map((node) => installStep(directory, node)),
    `# Deploy and reload: ${[directory.pathOf(FILES.nginxCert), ...configs].join(", ")}`,
    ...(caRenewed ? [caStep] : []),
    `kv cert show ${shellWord(path)}`,
  ];
  if (output.forPrograms) await output.json({ caRenewed, next });
  else await output.data(stepsText(`Renewed the certificates in ${path}.`, next));
  return EXIT.ok;
}

function parseDays(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= DAYS_MAX) return Number(text);
  throw new InvalidArgumentError(`It must be a whole number from 1 to ${DAYS_MAX}.`);
}
