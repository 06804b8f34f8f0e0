import { readFile } from "node:fs/promises";
import { fileText } from "../../io/files/file-text.ts";
import { KvError, messageOf } from "../../../core/errors.ts";
import { parseUsers, repeatWarnings } from "../../../core/access/users.ts";
import type { ClusterSecret } from "../../../core/access/cluster-secret.ts";
import type { LogFields, Logger } from "../../../ports/telemetry.ts";
import {
  firstContent,
  WatchedFiles,
  type WatchedFilesModules,
} from "../../io/files/watched-files.ts";
import { UserIndex, type CertificatePolicy } from "./user-index.ts";

interface KnownUsersModules extends WatchedFilesModules, CertificatePolicy {
  readonly secret: ClusterSecret;
}

/** Names the file in the messages of the file watcher. */
const WHAT = "users";

/** Authenticates requests against the users file, which is reloaded while the node runs. */
export class KnownUsers extends UserIndex {
  readonly #watched: WatchedFiles<string>;
  readonly #log: Logger;

  private constructor(file: string, text: string, modules: KnownUsersModules) {
    super(parseUsers(text), {
      ...modules,
      origin: "this node's users file",
      log: modules.telemetry.log,
    });
    this.#log = modules.telemetry.log;
    logRepeats(repeatWarnings(text), this.#log);
    const source = {
      what: WHAT,
      job: "users-file" as const,
      path: file,
      read: () => readFile(file).then(fileText),
      isSame: (a: string, b: string) => a === b,
      apply: (renewed: string) => this.#reload(renewed),
    };
    this.#watched = new WatchedFiles(source, text, modules);
  }

  /** @throws KvError `option-invalid` */
  static async open(file: string, modules: KnownUsersModules): Promise<KnownUsers> {
    try {
      const text = await firstContent(WHAT, () => readFile(file).then(fileText), modules);
      return new KnownUsers(file, text, modules);
    } catch (error) {
      const why = messageOf(error);
      throw new KvError(
        "option-invalid",
        `--users (or KV_USERS) ${file}: ${why}`,
        {},
        { cause: error },
      );
    }
  }

  watch(): void {
    this.#watched.start();
  }

  close(): void {
    this.#watched.stop();
  }

  /** @returns the fields for the file watcher's log line */
  #reload(text: string): LogFields {
    const users = parseUsers(text);
    logRepeats(repeatWarnings(text), this.#log);
    this.replace(users, "the users file changed");
    return { users: users.size };
  }
}

export function logRepeats(warnings: readonly string[], log: Logger): void {
  for (const problem of warnings) log.warn({ problem }, "the users file repeats a name");
}
