import { cpSync, mkdirSync, readdirSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { userInfo } from "node:os";
import { dirname, join } from "node:path";
import { PassThrough } from "node:stream";
import { text as textOf } from "node:stream/consumers";
import { install, type InstallOptions } from "../../../../src/cli/install/install.ts";
import type { Machine } from "../../../../src/cli/install/machine.ts";
import { Output } from "../../../../src/cli/output/output.ts";
import type { Shell } from "../../../../src/cli/shell.ts";
import { PROJECT } from "../../../support/project.ts";
import { temporaryFolder } from "../../../support/temporary-folder.ts";

/** A temporary root directory, and commands that only keep state. The service's account is the test's own. */
export class FakeMachine implements Machine {
  readonly root = realpathSync(temporaryFolder());
  readonly packageFolder = "/opt/my quorate";
  nodeProgram = "/opt/node/bin/node";
  isSuperuser = true;
  hasAccount = false;
  exitsAtStart = false;
  /** The commands that changed something. */
  readonly changes: string[] = [];
  readonly service = { ActiveState: "inactive", UnitFileState: "", InvocationID: "first" };
  /** By a part of the command line. */
  readonly responses = new Map([
    ["Version", { ok: true, text: "249.11-0ubuntu3" }],
    ["timedatectl", { ok: true, text: "yes" }],
    ["kv --version", { ok: true, text: "" }],
    ["id -gn", { ok: true, text: "quorate" }],
    ["test -x", { ok: true, text: "" }],
    ["journalctl", { ok: true, text: "kv: the disk is on fire" }],
  ]);

  constructor() {
    const units = "deploy/systemd";
    cpSync(join(PROJECT, units), join(this.root, this.packageFolder, units), { recursive: true });
    mkdirSync(join(this.root, "run"));
  }

  async run(command: readonly string[]): ReturnType<Machine["run"]> {
    const line = command.join(" ");
    const { uid, gid } = userInfo();
    for (const [part, response] of this.responses) if (line.includes(part)) return response;
    if (line.startsWith("getent")) return { ok: this.hasAccount, text: `quorate:x:${uid}:${gid}` };
    if (line.startsWith("systemctl show")) {
      const lines = Object.entries(this.service).map((entry) => entry.join("="));
      return { ok: true, text: lines.join("\n") };
    }
    this.changes.push(line);
    if (line.startsWith("useradd")) this.hasAccount = true;
    if (line.startsWith("install")) mkdirSync(command.at(-1) ?? "", { recursive: true });
    if (line.startsWith("systemctl enable")) this.service.UnitFileState = "enabled";
    if (line.startsWith("systemctl start"))
      this.service.ActiveState = this.exitsAtStart ? "failed" : "active";
    return { ok: true, text: "" };
  }

  async isAlive(): Promise<boolean> {
    return this.service.ActiveState === "active";
  }

  /** Installs the bundle in /bundle. @returns what the command prints */
  async install(options: Partial<InstallOptions> = {}): Promise<string> {
    const stream = new PassThrough();
    const shell = { stdout: stream, stderr: stream, env: {} } as unknown as Shell;
    const output = new Output({ format: "table", quiet: false, color: false }, shell);
    this.changes.length = 0;
    await install({ source: join(this.root, "bundle"), ...options }, this, output);
    return textOf(stream.end());
  }

  write(path: string, text: string): void {
    mkdirSync(dirname(join(this.root, path)), { recursive: true });
    writeFileSync(join(this.root, path), text);
  }

  read(path: string): string {
    return readFileSync(join(this.root, path), "utf8");
  }

  /** Every path, with its content. */
  snapshot(): readonly string[] {
    return readdirSync(this.root, { recursive: true, withFileTypes: true }).map((entry) => {
      const path = join(entry.parentPath, entry.name);
      return entry.isFile() ? `${path}: ${readFileSync(path, "utf8")}` : path;
    });
  }
}
