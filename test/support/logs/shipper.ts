import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import {
  appendFileSync,
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
} from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { composeServices } from "../processes/compose-services.ts";
import { PROJECT } from "../project.ts";
import { temporaryFolder } from "../temporary-folder.ts";

const services = composeServices() as {
  readonly kv1: { readonly logging: { readonly options: { readonly tag: string } } };
  readonly "log-shipper": {
    readonly command: readonly string[];
    readonly environment: { readonly CONTAINER_LOGS: string };
  };
};

/** Runs the command of the Compose service `log-shipper`, with a temporary directory in place of its volumes. */
export class Shipper implements AsyncDisposable {
  readonly #folder = temporaryFolder();
  readonly #url: string;
  #child: ChildProcess | undefined;

  constructor(elasticsearchUrl: string) {
    this.#url = elasticsearchUrl;
    for (const name of ["containers", "spool"]) mkdirSync(join(this.#folder, name));
  }

  start(): void {
    const { command, environment } = services["log-shipper"];
    const [program = "", ...args] = command.map((word) =>
      word.replace("/etc/quorate-logs", join(PROJECT, "deploy/logs")),
    );
    const output = openSync(join(this.#folder, "output"), "a");
    this.#child = spawn(program, args, {
      stdio: ["ignore", output, output],
      env: {
        ...environment,
        PATH: process.env["PATH"],
        CONTAINER_LOGS: join(this.#folder, environment.CONTAINER_LOGS),
        SPOOL_DIRECTORY: join(this.#folder, "spool"),
        ELASTICSEARCH_URL: this.#url,
      },
    });
    closeSync(output);
  }

  /** What rsyslog itself has logged. */
  output(): string {
    return readFileSync(join(this.#folder, "output"), "utf8");
  }

  /** Appends a container's output as Docker's json-file driver does. @returns the number of lines */
  append(container: string, output: string, tag = services.kv1.logging.options.tag): number {
    const attrs = { tag: tag.replace("{{.Name}}", container) };
    const time = new Date().toISOString().replace("Z", "123456Z");
    const lines = output.split("\n").slice(0, -1);
    const records = lines.map(
      (line) => `${JSON.stringify({ log: `${line}\n`, stream: "stdout", attrs, time })}\n`,
    );
    mkdirSync(join(this.#folder, "containers", container), { recursive: true });
    appendFileSync(this.#fileOf(container), records.join(""));
    return lines.length;
  }

  /** Whether rsyslog has saved a read position at the end of the container's log. */
  hasRead(container: string): boolean {
    const spool = join(this.#folder, "spool");
    const position = new RegExp(`"curr_offs": ${statSync(this.#fileOf(container)).size}\\b`);
    return readdirSync(spool).some(
      (name) =>
        name.startsWith("imfile-state") && position.test(readFileSync(join(spool, name), "utf8")),
    );
  }

  rotate(container: string): void {
    renameSync(this.#fileOf(container), `${this.#fileOf(container)}.1`);
  }

  async stop(): Promise<void> {
    const child = this.#child;
    if (child?.kill("SIGTERM") === true) await once(child, "exit");
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  #fileOf(container: string): string {
    return join(this.#folder, "containers", container, `${container}-json.log`);
  }
}
