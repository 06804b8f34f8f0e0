import { existsSync } from "node:fs";
import { join } from "node:path";
import { changeFile } from "../files/change-file.ts";
import { readText } from "../files/read-text.ts";
import { BUNDLE_FILES, FORMER_SECRET_FILE } from "./bundle.ts";

export const FILES = {
  inventory: "inventory.json",
  ca: BUNDLE_FILES.tlsCa,
  caKey: "ca.key",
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
}
