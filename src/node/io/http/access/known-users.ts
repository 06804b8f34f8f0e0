import { createHash } from "node:crypto";
import { readFile } from "node:fs/promises";
import type { Socket } from "node:net";
import { fileText } from "../../../../core/encoding/file-text.ts";
import { KvError, messageOf } from "../../../../core/errors.ts";
import {
  usersFingerprint,
  parseUsers,
  type User,
  type Users,
  type Role,
} from "../../../../core/access/users.ts";
import type { ClusterSecret } from "../../../../core/access/cluster-secret.ts";
import type { LogFields, Logger } from "../../../../ports/telemetry.ts";
import { certificateNameOf } from "../../certificates.ts";
import { firstContent, WatchedFiles, type WatchedFilesModules } from "../../files/watched-files.ts";
import { RELAYED_CLIENTS } from "../request/relayed-client.ts";
import type { RequestHead } from "../request/request-head.ts";
import { hasProxyHeader } from "./origin-guard.ts";

interface KnownUsersModules extends WatchedFilesModules {
  readonly secret: ClusterSecret;
}

/** Names the file in the messages of the file watcher. */
const WHAT = "users";
const BEARER = /^bearer +([\w.~+/-]+=*)$/i;

/** Authenticates requests against the users file, which is reloaded while the node runs. */
export class KnownUsers {
  readonly #watched: WatchedFiles<string>;
  readonly #certificateNames = new WeakMap<Socket, string>();
  readonly #secret: ClusterSecret;
  readonly #log: Logger;
  #byName: Users = new Map();
  /** One fingerprint of the users per accepted cluster secret. There are several while the secret is rotated. */
  #fingerprints: readonly string[] = [];
  #byToken: ReadonlyMap<string, User> = new Map();

  private constructor(file: string, text: string, modules: KnownUsersModules) {
    this.#secret = modules.secret;
    this.#log = modules.telemetry.log;
    const source = {
      what: WHAT,
      path: file,
      read: () => readFile(file).then(fileText),
      isSame: (a: string, b: string) => a === b,
      apply: (renewed: string) => this.#reload(renewed),
    };
    this.#apply(text);
    // The audit log gets all names, because changes made while the node was stopped have no audit lines of their own.
    this.#log.info(
      { audit: "users-loaded", userNames: [...this.#byName.keys()] },
      "the users were loaded",
    );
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

  /**
   * A fingerprint that is equal on nodes with the same users, so that operators can find a node with an outdated file.
   * It is keyed with the secret that currently signs, whose index is `signer`.
   */
  get mark(): string | undefined {
    return this.#fingerprints[this.#secret.signer];
  }

  watch(): void {
    this.#watched.start();
  }

  close(): void {
    this.#watched.stop();
  }

  /**
   * The user with the request's token or, without a token, with the name in the connection's certificate.
   * @throws KvError `unauthenticated`
   */
  userOf({ headers, socket }: RequestHead): User {
    const { authorization } = headers;
    if (authorization !== undefined) return this.#ofToken(authorization);
    if (hasProxyHeader(headers)) {
      // The connection's certificate is the proxy's, and says nothing about its client.
      throw new KvError("unauthenticated", "no token was sent, which a proxied request needs");
    }
    // If a worker process has relayed the request, the socket is the worker's, and it has passed on the name.
    const name = RELAYED_CLIENTS.get(socket)?.certificateName ?? this.#nameOf(socket);
    const user = this.#byName.get(name);
    if (user !== undefined) return user;
    const why =
      name === "" ? "no token was sent" : `the certificate names '${name}', who is not a user`;
    throw new KvError("unauthenticated", why);
  }

  /** False if the file was reloaded after {@link userOf} returned this user. It is cheaper than hashing the token. */
  isCurrent(user: User): boolean {
    return this.#byName.get(user.name) === user;
  }

  #ofToken(authorization: string): User {
    const token = BEARER.exec(authorization)?.[1];
    if (token === undefined)
      throw new KvError("unauthenticated", "the Authorization header must be `Bearer TOKEN`");
    // The look-up need not take constant time: to guess a hash byte by byte, an attacker would need
    // tokens with chosen hashes.
    const user = this.#byToken.get(createHash("sha256").update(token).digest("hex"));
    if (user === undefined)
      throw new KvError(
        "unauthenticated",
        "the token belongs to no user in this node's users file",
      );
    return user;
  }

  /** The common name in the connection's certificate, or empty. Cached, because it cannot change on a connection. */
  #nameOf(socket: Socket): string {
    let name = this.#certificateNames.get(socket);
    if (name === undefined) {
      name = certificateNameOf(socket) ?? "";
      this.#certificateNames.set(socket, name);
    }
    return name;
  }

  /** @returns the fields for the file watcher's log line */
  #reload(text: string): LogFields {
    const before = this.#byName;
    this.#apply(text);
    for (const change of userChanges(before, this.#byName))
      this.#log.info(change, "the users file changed");
    return { users: this.#byName.size };
  }

  #apply(text: string): void {
    this.#byName = parseUsers(text);
    // A cluster without a secret uses the empty string as the key.
    this.#fingerprints = this.#secret
      .macKeys("")
      .map((secret) => usersFingerprint(this.#byName, secret));
    const byToken = new Map<string, User>();
    for (const user of this.#byName.values()) {
      if (user.tokenSha256 !== undefined) byToken.set(user.tokenSha256, user);
    }
    this.#byToken = byToken;
  }
}

/** The fields of an audit line. The role and buckets are the new ones, or the last ones of a removed user. */
type UserChange = {
  readonly audit: "user-added" | "user-changed" | "user-removed";
  readonly user: string;
  readonly role: Role;
  readonly buckets: readonly string[];
  readonly changed?: readonly string[];
};

/** The differences between two versions of the users file, without token hashes. */
function userChanges(before: Users, after: Users): readonly UserChange[] {
  const changes = [...before.values()]
    .filter(({ name }) => !after.has(name))
    .map((user) => changeOf("user-removed", user));
  for (const user of after.values()) {
    const old = before.get(user.name);
    if (old === undefined) {
      changes.push(changeOf("user-added", user));
      continue;
    }
    const changed = changedFields(old, user);
    if (changed.length > 0) changes.push({ ...changeOf("user-changed", user), changed });
  }
  return changes;
}

function changeOf(audit: UserChange["audit"], user: User): UserChange {
  return { audit, user: user.name, role: user.role, buckets: bucketNames(user) };
}

function changedFields(old: User, user: User): readonly string[] {
  const changed: string[] = [];
  if (old.role !== user.role) changed.push("role");
  if (bucketNames(old).join() !== bucketNames(user).join()) changed.push("buckets");
  if (old.tokenSha256 !== user.tokenSha256) changed.push("token");
  if (old.requestsPerSecond !== user.requestsPerSecond) changed.push("requestsPerSecond");
  return changed;
}

function bucketNames({ buckets }: User): readonly string[] {
  return buckets === undefined ? ["*"] : [...buckets].toSorted();
}
