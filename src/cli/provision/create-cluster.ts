import { createHash, randomBytes } from "node:crypto";
import { mkdtemp, rename, rm } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { syncDirectory } from "../../node/io/files/sync-directory.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { fileError } from "../files/file-error.ts";
import { saveFallback } from "../users/tokens.ts";
import { createCa, DAYS_DEFAULT, issueCertificates } from "./certificates.ts";
import type { Context } from "./context.ts";
import { ClusterDirectory, FILES, REBUILD } from "./cluster-directory.ts";
import { checkNodes, jsonText, type Inventory } from "./inventory.ts";
import { checkProfile, saveProfile } from "./operator-profile.ts";
import { writeServiceConfigs } from "./service-configs.ts";
import { writeBundles, writeRevisions } from "./write-bundles.ts";

/** @returns the `kv` command line that selects the cluster */
export function createCluster(inventory: Inventory, context: Context): Promise<string> {
  const { directory, output, shell } = context;
  checkNodes(inventory.nodes);
  return buildDirectory(context, async (draft) => {
    if (await checkProfile(directory, inventory.profile, shell.env)) {
      await output.warn(
        `the profile '${inventory.profile}' belonged to an earlier ${directory.path}. If that cluster still runs, these files do not fit it. ${REBUILD}`,
      );
    }
    await draft.write(FILES.secret, `${randomBytes(32).toString("hex")}\n`);
    await writeTokens(draft, { operator: "operator", prometheus: "prometheus" });
    await createCa(draft, inventory.name);
    await issueCertificates(draft, inventory, { days: DAYS_DEFAULT, isDue: () => true });
    await writeDerivedFiles(draft, inventory, output);
    shell.signal.throwIfAborted();
    // Before the rename, so that the command can be repeated if this fails.
    return saveProfile(directory, inventory, { env: shell.env });
  });
}

/**
 * Builds the directory under another name, so that it appears complete or not at all. `rename` fails if the target has
 * any content, so no existing file can be lost.
 */
export async function buildDirectory<T>(
  { directory, command }: Context,
  fill: (draft: ClusterDirectory) => Promise<T>,
): Promise<T> {
  const target = resolve(directory.path);
  if (directory.has(".")) {
    throw new CliError(
      EXIT.usage,
      `${directory.path} already exists`,
      "Choose another name, or move it aside. To change an existing cluster, use --add, --replace or --coordinator.",
    );
  }
  const fail = (error: unknown): never => {
    throw fileError("write", directory.path, error);
  };
  const draft = new ClusterDirectory(await mkdtemp(`${target}.incomplete-`).catch(fail));
  try {
    await draft.write(".gitignore", "# Keys and tokens must not be committed.\n*\n");
    const result = await fill(draft);
    if (command.getOptionValue("tokenFallback") === true) {
      const token = await draft.read(FILES.operatorToken);
      await saveFallback(draft.pathOf(FILES.operatorToken), token.trim());
    }
    await rename(draft.path, target).catch(fail);
    await syncDirectory(dirname(target));
    return result;
  } finally {
    await rm(draft.path, { recursive: true, force: true });
  }
}

export async function writeDerivedFiles(
  draft: ClusterDirectory,
  inventory: Inventory,
  output: Context["output"],
): Promise<void> {
  await writeBundles(draft, inventory, []);
  await writeRevisions(draft, inventory);
  await writeServiceConfigs(draft, inventory, output);
  await draft.write(FILES.inventory, jsonText(inventory));
}

/** @returns the users, as in a users file */
export async function writeTokens(
  directory: ClusterDirectory,
  names: { readonly operator: string; readonly prometheus: string },
): Promise<object> {
  const writeRandom = async (name: string): Promise<string> => {
    const text = randomBytes(32).toString("hex");
    await directory.write(name, `${text}\n`);
    return createHash("sha256").update(text).digest("hex");
  };
  const users = {
    [names.operator]: { role: "operator", tokenSha256: await writeRandom(FILES.operatorToken) },
    [names.prometheus]: {
      role: "reader",
      buckets: [],
      tokenSha256: await writeRandom(FILES.prometheusToken),
    },
  };
  await directory.write(FILES.initialUsers, jsonText({ users }));
  return users;
}
