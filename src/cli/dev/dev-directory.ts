import { randomBytes } from "node:crypto";
import { readFile, writeFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import { hasErrno } from "../../node/io/files/has-errno.ts";
import { syncDirectory } from "../../node/io/files/sync-directory.ts";
import { makePrivateFolder } from "../../node/io/files/folders.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { fileError } from "../files/file-error.ts";

export const DEV_DIRECTORY_DEFAULT = "./data";
const NODES_DEFAULT = 3;

/** The cluster in a directory. It is created once and kept, because nodes reject another cluster's data directories. */
export interface DevIdentity {
  readonly clusterId: string;
  readonly nodes: number;
}

/** The directory of `kv dev`: one cluster, with a data directory for each node. */
export class DevDirectory {
  readonly path: string;
  readonly lockFile: string;
  readonly secretFile: string;
  readonly #identityFile: string;

  constructor(path: string) {
    this.path = resolve(path);
    this.lockFile = join(this.path, "dev.lock");
    this.secretFile = join(this.path, "secret");
    this.#identityFile = join(this.path, "cluster.json");
  }

  async create(): Promise<void> {
    try {
      await makePrivateFolder(this.path);
    } catch (error) {
      throw fileError("write", this.path, error);
    }
  }

  /** The node count of the existing or new cluster. `requested` is the value of `--nodes`, if given. */
  async nodeCount(requested: number | undefined): Promise<number> {
    const known = await this.#known();
    if (known === undefined) return requested ?? NODES_DEFAULT;
    if (requested !== undefined && requested !== known.nodes) {
      throw new CliError(
        EXIT.usage,
        `the cluster in ${this.path} has ${known.nodes} nodes, not ${requested}`,
        "The number of nodes is fixed when the cluster is created. Use another --data, or remove that directory and all its data.",
      );
    }
    return known.nodes;
  }

  /** Reads the identity, or creates it, which fixes the number of nodes. */
  async identity(nodes: number): Promise<DevIdentity> {
    return (await this.#known()) ?? this.#createIdentity(nodes);
  }

  async #known(): Promise<DevIdentity | undefined> {
    const text = await readFile(this.#identityFile, "utf8").catch((error: unknown) => {
      if (hasErrno(error, "ENOENT")) return undefined;
      throw fileError("read", this.#identityFile, error);
    });
    if (text === undefined) return undefined;
    try {
      const { clusterId, nodes } = JSON.parse(text) as Partial<DevIdentity>;
      if (typeof clusterId === "string" && typeof nodes === "number") return { clusterId, nodes };
    } catch {
      // Reported below, like any other wrong content.
    }
    throw new CliError(EXIT.usage, `${this.#identityFile} is damaged: it is not what kv dev wrote`);
  }

  async #createIdentity(nodes: number): Promise<DevIdentity> {
    const identity = { clusterId: `dev-${randomBytes(4).toString("hex")}`, nodes };
    // The identity is written last: where it exists, the secret exists too.
    const secret = randomBytes(32).toString("base64url");
    await writeFile(this.secretFile, secret, { mode: 0o600, flush: true });
    await syncDirectory(this.path);
    await writeFile(this.#identityFile, `${JSON.stringify(identity)}\n`, { flush: true });
    await syncDirectory(this.path);
    return identity;
  }
}
