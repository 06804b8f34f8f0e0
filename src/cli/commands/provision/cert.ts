import { join } from "node:path";
import { InvalidArgumentError } from "commander";
import { isLoopback } from "../../../core/config/parse-config.ts";
import { messageOf } from "../../../core/errors.ts";
import { EXIT } from "../../exit-code.ts";
import type { KvCommand } from "../../kv-command.ts";
import type { Output } from "../../output/output.ts";
import { shellWord } from "../../output/quoting.ts";
import { reportCertificates, type CertificateReport } from "../../provision/certificate-report.ts";
import {
  DAYS_DEFAULT,
  DAYS_MAX,
  issueCertificates,
  readCa,
  renewCaIfDue,
} from "../../provision/certificates.ts";
import { withInventory } from "../../provision/change-cluster.ts";
import { ClusterDirectory, FILES } from "../../provision/cluster-directory.ts";
import { installStep, stepsText } from "../../provision/install-steps.ts";

const DIRECTORY = "the directory that `kv init` created";

export function addCertCommands(program: KvCommand): void {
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
        "`kv init` had --proxy. Exits with 9 if one expires soon, is not installed, or cannot be checked.",
    )
    .option("--warn-days <DAYS>", "fail if a certificate expires within this time", parseDays, 30)
    .examples("kv cert show prod", "kv cert show prod --warn-days 90 -o json")
    .run(show);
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
    .run(renew);
}

async function show(
  output: Output,
  path: string,
  flags: { readonly warnDays: number },
): Promise<number> {
  const directory = new ClusterDirectory(path);
  const certificates = await reportCertificates(directory, flags.warnDays);
  const rows = certificates.map(({ name, address, expiresAt, servedExpiresAt, state }) => [
    name,
    address ?? "-",
    ...[expiresAt, servedExpiresAt ?? "-"].map((time) => time.slice(0, 10)),
    state,
  ]);
  const head = ["NAME", "ADDRESS", "FILE EXPIRES", "SERVED EXPIRES", "STATE"];
  await output.list({ certificates }, certificates, () => output.table(head, rows));
  const problems = certificates.filter(({ state }) => state !== "ok");
  for (const advice of new Set(problems.map((one) => adviceFor(one, path))))
    await output.warn(advice);
  // Only a warning, because the CA's key may be kept offline.
  await readCa(directory).catch((error: unknown) =>
    output.warn(`the certificates cannot be renewed here: ${messageOf(error)}`),
  );
  return problems.length === 0 ? EXIT.ok : EXIT.checkFailed;
}

function adviceFor({ name, state, reason }: CertificateReport, path: string): string {
  if (state === "unreachable") return `cannot check ${name}: ${reason}`;
  if (state !== "not-installed") return `renew the certificates: kv cert renew ${shellWord(path)}`;
  return name === "nginx"
    ? `nginx serves another certificate: deploy ${join(path, FILES.nginxCert)} and reload it`
    : `${name} serves other certificates: copy ${join(path, name)} to its machine and install it again`;
}

/** Contacts no node and changes only certificates, so it also works after they have expired. */
async function renew(
  output: Output,
  path: string,
  { days }: { readonly days: number },
): Promise<number> {
  const directory = new ClusterDirectory(path);
  const { nodes, caRenewed } = await withInventory(directory, async (inventory) => {
    const isRenewed = await renewCaIfDue(directory);
    const ca = await directory.read(FILES.ca);
    for (const { id } of inventory.nodes) await directory.write(join(id, FILES.ca), ca);
    await issueCertificates(directory, inventory, { days, isDue: () => true });
    return { inventory, nodes: inventory.nodes, caRenewed: isRenewed };
  });
  const caStep = `# The CA was renewed too: give ${directory.pathOf(FILES.ca)} to all clients, nginx and Prometheus.`;
  const next = [
    // A node on loopback runs from its bundle in this directory.
    ...nodes.filter((node) => !isLoopback(node)).map((node) => installStep(directory, node)),
    `# Deploy and reload: ${directory.pathOf(FILES.nginxCert)}`,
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
