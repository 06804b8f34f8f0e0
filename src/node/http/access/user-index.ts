import type { Socket } from "node:net";
import type { ClusterSecret } from "../../../core/access/cluster-secret.ts";
import { userChanges } from "../../../core/access/user-changes.ts";
import { usersFingerprint, type User, type Users } from "../../../core/access/users.ts";
import type { Config } from "../../../core/config/config.ts";
import { hash } from "../../../core/encoding/native/hashes.ts";
import { KvError } from "../../../core/errors.ts";
import type { Logger } from "../../../ports/telemetry.ts";
import { certificateNameOf } from "../../io/certificates.ts";
import { RELAYED_CLIENTS } from "../request/relayed-client.ts";
import type { RequestHead } from "../request/request-head.ts";
import { inLogLines } from "./audit-log.ts";
import { tokenOf } from "./credentials.ts";
import { hasProxyHeader } from "./origin-guard.ts";

export type CertificatePolicy = Partial<Pick<Config, "proxiedCertificates">>;

interface UserIndexModules extends CertificatePolicy {
  /** Where the users come from, for error messages. */
  readonly origin: string;
  readonly secret: ClusterSecret;
  /** Gets the audit lines. */
  readonly log: Logger | undefined;
}

interface AcceptedToken {
  readonly authorization: string;
  readonly user: User;
}

export type Authenticator = Pick<UserIndex, "isCurrent" | "userOf">;

/** Finds the user of a request in a set of users, which can be replaced. */
export class UserIndex {
  readonly #certificateNames = new WeakMap<Socket, string>();
  readonly #modules: UserIndexModules;
  #byName: Users = new Map();
  /** The fingerprints that were asked for, by cluster secret. There are several while the secret is rotated. */
  readonly #fingerprints = new Map<string, string>();
  #byToken: ReadonlyMap<string, User> = new Map();
  /** Each connection's latest valid token, which saves hashing it again. Emptied whenever the users change. */
  #accepted = new WeakMap<Socket, AcceptedToken>();

  constructor(users: Users, modules: UserIndexModules) {
    this.#modules = modules;
    this.#apply(users);
    // The audit log gets all names, because changes made while the node was stopped have no audit lines of their own.
    for (const userNames of inLogLines([...users.keys()]))
      modules.log?.info({ audit: "users-loaded", userNames }, "the users were loaded");
  }

  get all(): Users {
    return this.#byName;
  }

  /**
   * Logs each difference with this message. An unchanged user keeps its object, and with it what is left of its rate
   * limit, however often other users are added.
   *
   * @returns the names of the users that differ
   */
  replace(users: Users, message: string): readonly string[] {
    const changes = userChanges(this.#byName, users);
    if (changes.length === 0) return [];
    const names = new Set(changes.map(({ user }) => user));
    const merged = new Map(users);
    for (const [name, old] of this.#byName) if (!names.has(name)) merged.set(name, old);
    this.#apply(merged);
    for (const change of changes) this.#modules.log?.info(change, message);
    return [...names];
  }

  /**
   * A fingerprint that is equal on nodes with the same users, so that operators can find a node with an outdated file.
   * It is keyed with the secret that currently signs, whose index is `signer`.
   */
  get mark(): string {
    const { secret } = this.#modules;
    // A cluster without a secret uses the empty string as the key.
    const key = secret.macKeys("")[secret.signer] ?? "";
    return this.#fingerprints.getOrInsertComputed(key, () => usersFingerprint(this.#byName, key));
  }

  /**
   * The user with the request's token or, without a token, with the name in the connection's certificate.
   * @throws KvError `unauthenticated`
   */
  userOf({ headers, socket }: RequestHead): User {
    const { authorization } = headers;
    if (authorization !== undefined) return this.#ofToken(authorization, socket);
    // If a worker process has relayed the request, the socket is the worker's, and it has passed on the name.
    const name = RELAYED_CLIENTS.get(socket)?.certificateName ?? this.#nameOf(socket);
    const user = this.#byName.get(name);
    // The connection's certificate is the proxy's, and says nothing about its client.
    if (hasProxyHeader(headers) && this.#modules.proxiedCertificates !== "accept") {
      const advice =
        user === undefined
          ? ""
          : `; to let it act as the certificate's user '${name}', start the nodes with --proxied-certificates accept`;
      throw new KvError(
        "unauthenticated",
        `no token was sent, which a proxied request needs${advice}`,
      );
    }
    if (user !== undefined) return user;
    const why =
      name === "" ? "no token was sent" : `the certificate names '${name}', who is not a user`;
    throw new KvError("unauthenticated", why);
  }

  /** False if the user has changed since {@link userOf} returned it. It is cheaper than hashing the token. */
  isCurrent(user: User): boolean {
    return this.#byName.get(user.name) === user;
  }

  #ofToken(authorization: string, socket: Socket): User {
    const accepted = this.#accepted.get(socket);
    if (accepted !== undefined && isSameSecret(authorization, accepted.authorization))
      return accepted.user;
    const token = tokenOf(authorization);
    // The look-up need not take constant time: to guess a hash byte by byte, an attacker would need
    // tokens with chosen hashes.
    const user = this.#byToken.get(hash("sha256", token, "hex"));
    if (user === undefined)
      throw new KvError(
        "unauthenticated",
        `the token belongs to no user in ${this.#modules.origin}`,
      );
    this.#accepted.set(socket, { authorization, user });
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

  #apply(users: Users): void {
    this.#byName = users;
    this.#fingerprints.clear();
    const byToken = new Map<string, User>();
    for (const user of users.values()) {
      if (user.tokenSha256 !== undefined) byToken.set(user.tokenSha256, user);
    }
    this.#byToken = byToken;
    this.#accepted = new WeakMap();
  }
}

/** Takes constant time, because a proxy sends several clients' tokens on one connection. `timingSafeEqual` needs bytes. */
function isSameSecret(one: string, other: string): boolean {
  if (one.length !== other.length) return false;
  let difference = 0;
  for (let at = 0; at < one.length; at += 1)
    difference |= one.charCodeAt(at) ^ other.charCodeAt(at);
  return difference === 0;
}
