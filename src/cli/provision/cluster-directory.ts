import { existsSync } from "node:fs";
import { rename, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { syncDirectory } from "../../node/io/files/sync-directory.ts";
import { changeFile } from "../files/change-file.ts";
import { readText } from "../files/read-text.ts";
import { BUNDLE_FILES, FORMER_SECRET_FILE } from "./bundle.ts";

export const FILES = {
  inventory: "inventory.json",
  ca: BUNDLE_FILES.tlsCa,
  caKey: "ca.key",
  nextCa: "ca-next.pem",
  nextCaKey: "ca-next.key",
  formerCa: "ca-former.pem",
  secret: BUNDLE_FILES.secretFile,
  formerSecret: FORMER_SECRET_FILE,
  initialUsers: BUNDLE_FILES.initialUsers,
  operatorToken: "operator.token",
  prometheusToken: "prometheus.token",
  prometheus: "prometheus.yml",
  nginx: "nginx.conf",
  nginxCert: "nginx.pem",
  nginxKey: "nginx.key",
} as const;

/** The advice for a directory that is outdated or lost. */
export const REBUILD =
  "Use the cluster's current directory, or rebuild it on a member with `kv init DIR --recover /etc/quorate` (docs/operate/disaster-recovery.md).";

export const PRIVATE = { file: 0o600, folder: 0o700 };

/** The directory that `kv init` creates: {@link FILES}, and one bundle per node. */
export class ClusterDirectory {
  readonly path: string;

  constructor(path: string) {
    this.path = path;
  }

  pathOf(name: string): string {
    return join(this.path, name);
  }

  has(name: string): boolean {
    return existsSync(this.pathOf(name));
  }

  read(name: string, advice?: string): Promise<string> {
    return readText(this.pathOf(name), advice);
  }

  async readOptional(name: string): Promise<string | undefined> {
    return this.has(name) ? this.read(name) : undefined;
  }

  /** Atomic, because a node may be running from its bundle here. */
  async write(name: string, text: string): Promise<void> {
    if ((await this.readOptional(name)) === text) return;
    await changeFile(this.pathOf(name), () => Promise.resolve(text), PRIVATE);
  }

  async remove(name: string): Promise<void> {
    if (!this.has(name)) return;
    await rm(this.pathOf(name));
    await syncDirectory(dirname(this.pathOf(name)));
  }

  async rename(from: string, to: string): Promise<void> {
    await rename(this.pathOf(from), this.pathOf(to));
    await syncDirectory(this.path);
  }
}
