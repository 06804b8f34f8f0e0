import { existsSync, readFileSync } from "node:fs";
import type { Command } from "commander";
import type { Admin } from "../../client/admin.ts";
import type { RequestOptions } from "../../client/calls/call-options.ts";
import type { UserReplaced } from "../../client/calls/user-calls.ts";
import { hashOfToken, overtaken, userIn } from "../../client/user-admin.ts";
import { partsOf } from "../../core/access/grants.ts";
import { userChanges } from "../../core/access/user-changes.ts";
import { parseStoredUsers, type StoredUsers } from "../../core/access/stored-users.ts";
import {
  operatorNames,
  userJson,
  usersJson,
  type ListedUser,
  type User,
  type Users,
} from "../../core/access/users.ts";
import { hasCode, KvError, messageOf } from "../../core/errors.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { sentChange } from "../interrupted-change.ts";
import { credentialsOf, openClient, type FileCredentials } from "../open-client.ts";
import type { Output } from "../output/output.ts";
import type { GlobalFlags } from "../settings/global-flags.ts";
import { keeping, lockedOut } from "./caller.ts";
import { fallbackOf, saveFallback, saveToken } from "./tokens.ts";
import type { UsersEdit, UserStore } from "./user-store.ts";
import { bulkTimeout } from "../settings/apply.ts";

/** For two attempts, each of which may have to wait for the configuration lease of an unreachable node to expire. */
const CHANGE_MS_MAX = 40_000;
/** An attempt is repeated only if another change has succeeded, so this many commands can run at once. */
const ATTEMPTS_MAX = 32;

/** What an edit starts from: all users, or only the one of the name `only`, if it exists. */
interface ReadUsers extends StoredUsers {
  readonly only?: string;
}

export class ClusterStore implements UserStore {
  readonly name = "the cluster";
  readonly nextStep = (): string => "";
  /** A change has been sent, and was not definitely rejected. */
  #mayHaveChanged = false;
  /** The caller's. They are read once, because a new token may be printed into its file. */
  #credentials: FileCredentials | undefined;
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

  get #token(): string | undefined {
    return this.#credentials?.token;
  }

  async list(): Promise<readonly ListedUser[]> {
    const list = await this.#call((admin, options) => admin.users(options));
    await this.#warnOfFiles(list);
    return list.users;
  }

  async read(): Promise<StoredUsers> {
    return parseStoredUsers(await this.#call((admin, options) => admin.exportUsers(options)));
  }

  async find(name: string): Promise<User | undefined> {
    // The answer is wrong for a node with a users file, and only the list names those.
    await this.list();
    return (await this.#readOne(name)).users.get(name);
  }

  /** Reads all users instead if the cluster has none yet, or the node lacks the route for one. */
  async #readOne(name: string): Promise<ReadUsers> {
    const exported = await this.#call((admin, options) =>
      admin.exportUser(name, options).catch(unlessRouted),
    );
    if (exported === undefined || exported.revision === 0) return this.read();
    const user = userIn(name, exported);
    return { revision: exported.revision, users: new Map(user && [[name, user]]), only: name };
  }

  async change(name: string, edit: UsersEdit, token?: string): Promise<readonly string[]> {
    const stored = await this.#readOne(name);
    if (stored.revision === 0 && stored.users.size === 0) await this.#checkNoFiles();
    await this.#warnOfUnknownBuckets(stored.users, edit(stored.users, false));
    // An operator may be the caller, who could not read the other operators after its own change.
    const mayBeCaller = stored.only === undefined || stored.users.get(name)?.role === "operator";
    const before =
      mayBeCaller && stored.only !== undefined ? (await this.read()).users : stored.users;
    const after = edit(before, true);
    const ignoring = await (token === undefined
      ? this.#replace(edit, stored)
      : this.#replaceWithToken(edit, stored, token));
    const own = hashOfToken(this.#token ?? "");
    const isKept = !mayBeCaller || after.values().some((it) => it.tokenSha256 === own);
    if (token !== undefined && !isKept) await this.#updateFallback(token);
    await this.#warnOfHandover(before, after);
    return ignoring;
  }

  /** Invariant: the token is printed before the change is sent, because it may then be the only one that works. */
  async #replaceWithToken(
    edit: UsersEdit,
    stored: ReadUsers,
    token: string,
  ): Promise<readonly string[]> {
    await this.#updateFallback();
    await this.#output.secret(`${token}\n`).catch((error: unknown) => {
      const detail = `nothing was changed, because the token cannot be printed: ${messageOf(error)}`;
      throw new CliError(EXIT.internal, detail);
    });
    try {
      return await this.#replace(edit, stored);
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

  /**
   * Keeps the caller an operator, because the credentials of the imported ones may have been lost with their cluster.
   * @returns the users that the cluster now stores
   */
  async import(edit: UsersEdit): Promise<Users> {
    const stored = await this.read();
    let after = stored.users;
    let kept: User | undefined;
    await this.#replace((users, isRetry) => {
      const edited = edit(users, isRetry);
      kept = this.lockedOut(users, edited);
      after = keeping(edited, kept);
      return after;
    }, stored);
    if (kept !== undefined) {
      const proof = this.#token === undefined ? "certificate" : "token";
      await this.#output.warn(`kept '${kept.name}' with the ${proof} that you are using`);
    }
    await this.#warnOfRevoked(stored.users, after);
    return after;
  }

  /** The caller's user, if it could not manage the cluster after this change. Call `read` first. */
  lockedOut(before: Users, after: Users): User | undefined {
    return lockedOut({ before, after }, this.#credentials ?? {});
  }

  async #warnOfRevoked(before: Users, after: Users): Promise<void> {
    const valid = new Set([...after.values()].map((it) => it.tokenSha256));
    const users = [...before.values()];
    const revoked = {
      tokens: users.filter((it) => it.tokenSha256 !== undefined && !valid.has(it.tokenSha256)),
      certificates: users.filter((it) => it.tokenSha256 === undefined && !after.has(it.name)),
    };
    for (const [what, owners] of Object.entries(revoked)) {
      const names = owners.map(({ name }) => name).join(", ");
      if (names !== "")
        await this.#output.warn(`these users' previous ${what} no longer work: ${names}`);
    }
  }

  /** Removing or demoting oneself is allowed, to hand over to another operator. */
  async #warnOfHandover(before: Users, after: Users): Promise<void> {
    const caller = this.lockedOut(before, after);
    // With a new token the caller is still an operator.
    if (caller === undefined || after.get(caller.name)?.role === "operator") return;
    await this.#output.warn(
      `you are '${caller.name}', and can no longer manage the cluster; its operators are: ${operatorNames(after)}`,
    );
  }

  async #warnOfUnknownBuckets(before: Users, after: Users): Promise<void> {
    const granted = [...after.values()].flatMap((user) => {
      const old = before.get(user.name);
      return old === user ? [] : [...grantedBuckets(user).difference(grantedBuckets(old))];
    });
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
  async #replace(edit: UsersEdit, first: ReadUsers): Promise<readonly string[]> {
    let read = first;
    for (let attempt = 1; ; attempt += 1) {
      const wanted = { ...read, users: edit(read.users, attempt > 1) };
      try {
        const replaced = await sentChange(this.#put(wanted), "kv user ls");
        if (replaced === undefined) {
          read = await this.read();
          continue;
        }
        await this.#warnOfFiles(replaced);
        return replaced.nodesWithFile;
      } catch (error) {
        // The change itself may have revoked the credentials with which the client then retried it.
        const isRejected = error instanceof KvError && error.outcome === "not-applied";
        this.#mayHaveChanged ||= !isRejected || hasCode(error, "unauthenticated", "forbidden");
        if (!hasCode(error, "users-changed") || attempt >= ATTEMPTS_MAX) throw error;
        read = await (read.only === undefined ? this.read() : this.#readOne(read.only));
        if (!isRejected && userChanges(read.users, edit(read.users, true)).length > 0)
          throw overtaken(error);
      }
    }
  }

  /** @returns undefined if the node lacks the route for one user */
  #put({ revision, users, only }: ReadUsers): Promise<UserReplaced | undefined> {
    return this.#call((admin, given) => {
      const options = { ...given, timeoutMs: this.#changeMs };
      const { enable } = this.#flags;
      if (only === undefined)
        return admin.replaceUsers({ revision, users: usersJson(users), enable }, options);
      const user = users.get(only);
      const replacement = { revision, user: user === undefined ? null : userJson(user) };
      return admin.replaceUser(only, replacement, options).catch(unlessRouted);
    });
  }

  async #call<T>(send: (admin: Admin, options: RequestOptions) => Promise<T>): Promise<T> {
    this.#credentials ??= await credentialsOf(this.#flags);
    await using client = await openClient(this.#flags, { token: this.#token });
    try {
      return await send(client.admin, { signal: this.#signal, timeoutMs: this.#flags.timeout });
    } catch (error) {
      if (!hasCode(error, "route-not-found")) throw error;
      throw new CliError(
        EXIT.usage,
        "the endpoint is a proxy, which does not forward this request",
        "Pass the client port of a node with -e, or edit a users file with --users.",
      );
    }
  }

  async #warnOfFiles({ nodesWithFile, revision }: UserReplaced): Promise<void> {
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

/** A node of 0.12.0 has no route for one user. */
function unlessRouted(error: unknown): undefined {
  if (!hasCode(error, "route-not-found")) throw error;
  return undefined;
}

function grantedBuckets(user: User | undefined): ReadonlySet<string> {
  return new Set(user?.grants?.map((grant) => partsOf(grant).bucket));
}
