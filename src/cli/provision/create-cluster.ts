import { createHash, randomBytes } from "node:crypto";
import { mkdtemp, rename, rm } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { syncDirectory } from "../../node/io/files/sync-directory.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { fileError } from "../files/file-error.ts";
import { saveFallback } from "../users/tokens.ts";
import { createCa, DAYS_DEFAULT, issueCertificates } from "./certificates.ts";
import type { Context } from "./change-cluster.ts";
import { ClusterDirectory, FILES } from "./cluster-directory.ts";
import { checkNodes, jsonText, type Inventory } from "./inventory.ts";
import { checkProfile, saveProfile } from "./operator-profile.ts";
import { writeServiceConfigs } from "./service-configs.ts";
import { writeBundles } from "./write-bundles.ts";

/**
 * Builds the directory under another name, so that it appears complete or not at all. `rename` fails if the target has
 * any content, so no existing file can be lost.
 *
 * @returns the `kv` command line that selects the cluster
 */
export async function createCluster(inventory: Inventory, context: Context): Promise<string> {
  const { directory, output, shell } = context;
  const target = resolve(directory.path);
  checkNodes(inventory.nodes);
  if (directory.has(".")) {
    throw new CliError(
      EXIT.usage,
      `${directory.path} already exists`,
      "Choose another name. To change an existing cluster, use --add, --replace or --coordinator.",
    );
  }
  await checkProfile(directory, inventory.profile, shell.env);
  const fail = (error: unknown): never => {
    throw fileError("write", directory.path, error);
  };
  const draft = new ClusterDirectory(await mkdtemp(`${target}.incomplete-`).catch(fail));
  try {
    await draft.write(".gitignore", "# Keys and tokens must not be committed.\n*\n");
    await writeSecrets(draft);
    await createCa(draft, inventory.name);
    await issueCertificates(draft, inventory, { days: DAYS_DEFAULT, isDue: () => true });
    await writeBundles(draft, inventory, []);
    await writeServiceConfigs(draft, inventory, output);
    await draft.write(FILES.inventory, jsonText(inventory));
    shell.signal.throwIfAborted();
    // Before the rename, so that the command can be repeated if this fails.
    const kv = await saveProfile(directory, inventory, { env: shell.env });
    await rename(draft.path, target).catch(fail);
    await syncDirectory(dirname(target));
    return kv;
  } finally {
    await rm(draft.path, { recursive: true, force: true });
  }
}

async function writeSecrets(directory: ClusterDirectory): Promise<void> {
  const writeRandom = async (name: string): Promise<string> => {
    const text = randomBytes(32).toString("hex");
    await directory.write(name, `${text}\n`);
    return createHash("sha256").update(text).digest("hex");
  };
  await writeRandom(FILES.secret);
  const users = {
    operator: { role: "operator", tokenSha256: await writeRandom(FILES.operatorToken) },
    prometheus: {
      role: "reader",
      buckets: [],
      tokenSha256: await writeRandom(FILES.prometheusToken),
    },
  };
  await directory.write(FILES.initialUsers, jsonText({ users }));
  const token = await directory.read(FILES.operatorToken);
  await saveFallback(directory.pathOf(FILES.operatorToken), token.trim());
}
