import { existsSync, readFileSync } from "node:fs";
import type { Command } from "commander";
import type { Admin } from "../../client/admin.ts";
import type { RequestOptions } from "../../client/calls/call-options.ts";
import type { UserList } from "../../client/calls/user-calls.ts";
import { parseStoredUsers, type StoredUsers } from "../../core/access/stored-users.ts";
import { usersJson, type ListedUser, type User, type Users } from "../../core/access/users.ts";
import { hasCode, KvError, messageOf } from "../../core/errors.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { sentChange } from "../interrupted-change.ts";
import { credentialsOf, openClient } from "../open-client.ts";
import type { Output } from "../output/output.ts";
import type { GlobalFlags } from "../settings/global-flags.ts";
import { fallbackOf, hashOfToken, saveFallback, saveToken } from "./tokens.ts";
import type { UsersEdit, UserStore } from "./user-store.ts";
import { bulkTimeout } from "../settings/apply.ts";

/** For two attempts, each of which may have to wait for the configuration lease of an unreachable node to expire. */
const CHANGE_MS_MAX = 40_000;
/** An attempt is repeated only if another change has succeeded, so this many commands can run at once. */
const ATTEMPTS_MAX = 32;

export class ClusterStore implements UserStore {
  readonly name = "the cluster";
  readonly nextStep = "";
  /** A change has been sent, and was not definitely rejected. */
  #mayHaveChanged = false;
  /** The caller's token. It is read once, because a new token may be printed into its file. */
  #token: string | undefined;
  readonly #flags: GlobalFlags & { readonly enable?: boolean; readonly timeout?: number };
  readonly #changeMs: number;
  readonly #output: Output;
  readonly #signal: AbortSignal;

  constructor(command: Command, output: Output, signal: AbortSignal) {
    this.#flags = command.optsWithGlobals();
    this.#changeMs = bulkTimeout(command, CHANGE_MS_MAX);
    this.#output = output;
    this.#signal = signal;
  }

  async list(): Promise<readonly ListedUser[]> {
    const list = await this.#call((admin, options) => admin.users(options));
    await this.#warnOfFiles(list);
    return list.users;
  }

  async read(): Promise<StoredUsers> {
    return parseStoredUsers(await this.#call((admin, options) => admin.exportUsers(options)));
  }

  /** Invariant: the token is printed before the change is sent, because it may then be the only one that works. */
  async change(edit: UsersEdit, token?: string): Promise<readonly string[]> {
    const stored = await this.read();
    if (stored.users.size === 0) await this.#checkNoFiles();
    await this.#warnOfUnknownBuckets(stored.users, edit(stored.users, false));
    if (token === undefined) return this.#replace(edit, stored);
    await this.#updateFallback();
    await this.#output.piece(`${token}\n`).catch((error: unknown) => {
      const detail = `nothing was changed, because the token cannot be printed: ${messageOf(error)}`;
      throw new CliError(EXIT.internal, detail);
    });
    try {
      const ignoring = await this.#replace(edit, stored);
      const own = hashOfToken(this.#token ?? "");
      const isKept = [...edit(stored.users, true).values()].some((it) => it.tokenSha256 === own);
      if (!isKept) await this.#updateFallback(token);
      return ignoring;
    } catch (error) {
      if (!this.#mayHaveChanged) await this.#restoreTokenFile(token);
      await this.#output.warn(
        this.#mayHaveChanged
          ? "the change may have been made: keep the printed token, and try it"
          : "nothing was changed, so the printed token is not valid",
      );
      throw error;
    }
  }

  /** Saves a token that the cluster has accepted, if the caller's token file has a fallback. */
  async #updateFallback(token = this.#token): Promise<void> {
    const { tokenFile } = this.#flags;
    if (token === undefined || tokenFile === undefined || !existsSync(fallbackOf(tokenFile)))
      return;
    await saveFallback(tokenFile, token).catch((error: unknown) =>
      this.#output.warn(messageOf(error)),
    );
  }

  /** Puts the caller's token back, if the invalid one was printed into its file. */
  async #restoreTokenFile(invalid: string): Promise<void> {
    const { tokenFile } = this.#flags;
    if (this.#token === undefined || tokenFile === undefined) return;
    if (existsSync(fallbackOf(tokenFile)) && readFileSync(tokenFile, "utf8").trim() === invalid)
      await saveToken(tokenFile, this.#token);
  }

  /** Keeps the caller's user, because the tokens of the imported operators may have been lost with their cluster. */
  async import(edit: UsersEdit): Promise<void> {
    const stored = await this.read();
    const { replaced, caller } = this.replacedBy(stored.users, edit(stored.users, false));
    await this.#replace((users, isRetry) => {
      const edited = edit(users, isRetry);
      return caller === undefined ? edited : new Map(edited).set(caller.name, caller);
    }, stored);
    if (caller !== undefined)
      await this.#output.warn(`kept '${caller.name}' with the token that you are using`);
    const revoked = replaced.filter((user) => user !== caller).map(({ name }) => name);
    if (revoked.length > 0)
      await this.#output.warn(`these users' previous tokens no longer work: ${revoked.join(", ")}`);
  }

  /** The users whose tokens `after` lacks, and the caller if it is among them. Call `read` first. */
  replacedBy(
    before: Users,
    after: Users,
  ): { readonly replaced: readonly User[]; readonly caller: User | undefined } {
    const valid = new Set([...after.values()].map((it) => it.tokenSha256));
    const replaced = [...before.values()].filter(
      ({ tokenSha256 }) => tokenSha256 !== undefined && !valid.has(tokenSha256),
    );
    const own = hashOfToken(this.#token ?? "");
    return { replaced, caller: replaced.find(({ tokenSha256 }) => tokenSha256 === own) };
  }

  async #warnOfUnknownBuckets(before: Users, after: Users): Promise<void> {
    const granted = [...after.values()].flatMap(({ name, buckets = [] }) =>
      [...buckets].filter((bucket) => before.get(name)?.buckets?.has(bucket) !== true),
    );
    if (granted.length === 0) return;
    const { buckets } = await this.#call((admin, options) => admin.buckets(options));
    const unknown = granted.filter((bucket) => !buckets.some(({ name }) => name === bucket));
    if (unknown.length > 0)
      await this.#output.warn(`these buckets do not exist yet: ${unknown.join(", ")}`);
  }

  /** Only an import may start a second set of users beside those in the nodes' files. */
  async #checkNoFiles(): Promise<void> {
    const { nodesWithFile } = await this.#call((admin, options) => admin.users(options));
    if (nodesWithFile.length === 0) return;
    throw new CliError(
      EXIT.usage,
      `the cluster stores no users: they are in a file on ${nodesWithFile.join(", ")}`,
      "Edit that file with --users FILE, or move it into the cluster with `kv user import FILE`.",
    );
  }

  /** Edits the users that were read, and starts again if they have changed since. */
  async #replace(edit: UsersEdit, first: StoredUsers): Promise<readonly string[]> {
    for (let attempt = 1; ; attempt += 1) {
      const { revision, users } = attempt === 1 ? first : await this.read();
      const wanted = {
        revision,
        users: usersJson(edit(users, attempt > 1)),
        enable: this.#flags.enable,
      };
      try {
        const response = this.#call((admin, options) =>
          admin.replaceUsers(wanted, { ...options, timeoutMs: this.#changeMs }),
        );
        const list = await sentChange(response, "kv user ls");
        await this.#warnOfFiles(list);
        return list.nodesWithFile;
      } catch (error) {
        // The change itself may have revoked the credentials with which the client then retried it.
        const isRejected = error instanceof KvError && error.outcome === "not-applied";
        this.#mayHaveChanged ||= !isRejected || hasCode(error, "unauthenticated", "forbidden");
        if (!hasCode(error, "users-changed") || attempt === ATTEMPTS_MAX) throw error;
      }
    }
  }

  async #call<T>(send: (admin: Admin, options: RequestOptions) => Promise<T>): Promise<T> {
    this.#token ??= (await credentialsOf(this.#flags)).token;
    await using client = await openClient(this.#flags, { token: this.#token });
    try {
      return await send(client.admin, { signal: this.#signal, timeoutMs: this.#flags.timeout });
    } catch (error) {
      if (!hasCode(error, "route-not-found")) throw error;
      throw new CliError(
        EXIT.usage,
        "the endpoint is a proxy, or a node with a release before 0.9.0",
        "Pass an upgraded node with -e, or edit a users file with --users.",
      );
    }
  }

  async #warnOfFiles({ nodesWithFile, revision }: UserList): Promise<void> {
    if (nodesWithFile.length === 0) return;
    const advice =
      revision === 0
        ? "`kv user import FILE` moves it into the cluster"
        : "restart each without --users (KV_USERS)";
    await this.#output.warn(
      `a users file and its tokens apply on ${nodesWithFile.join(", ")}, instead of the cluster's users: ${advice}`,
    );
  }
}
