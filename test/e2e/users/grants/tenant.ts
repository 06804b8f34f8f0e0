import assert from "node:assert/strict";
import type { SeededRng } from "../../../../src/simulation/adapters/seeded-rng.ts";
import { send, type RawRequest, type RawResponse } from "../../../support/http/raw-http.ts";

export const MODES = ["lww", "strong", "siblings"] as const;
export type Mode = (typeof MODES)[number];

/** They lie just inside and outside each other's ends. */
export const PREFIXES = ["", "s/", "t", "t/", "t/x/", "t0", "ü/"];
export const KEYS =
  "s/1 s/2 t t-corp/1 t. t/ t/1 t/2 t/x t/x/1 t/x/y/1 t/y t0 t0/1 u/1 ü ü/1".split(" ");
/** Every value that the user may not read contains this. */
export const SECRET = "confidential";

/** The fields that depend on time or chance. */
const VOLATILE = new Set(
  "context cursor earliest now etag expiresAt fencingToken instance lastModified startCursor version writeId documentVersion".split(
    " ",
  ),
);

export interface ModelGrant {
  readonly access: "read" | "write";
  readonly mode: Mode;
  readonly prefix: string;
}

export interface Range {
  readonly prefix: string;
  readonly start?: string | undefined;
  readonly end?: string | undefined;
}

export type Request = Pick<RawRequest, "body" | "headers" | "method" | "target">;

export interface World {
  /** Begins the names of its buckets, and is its user's name. */
  readonly name: string;
  readonly grants: readonly ModelGrant[];
  readonly token: string;
  readonly connection: Pick<RawRequest, "agent" | "port">;
  /** By mode: a cursor of the whole bucket's feed from before its first write. */
  readonly firstCursors: ReadonlyMap<Mode, string>;
}

/** A user with random grants: the model of what it may do, and a transcript of what it has seen. */
export class Tenant {
  readonly transcript: string[] = [];
  readonly world: World;
  readonly #rng: SeededRng;

  constructor(world: World, rng: SeededRng) {
    this.world = world;
    this.#rng = rng;
  }

  pick<T>(choices: readonly T[]): T {
    return pick(this.#rng, choices);
  }

  /** Prefers the buckets in which the user has a grant. */
  pickMode(): Mode {
    return this.pick([...MODES, ...this.world.grants.map(({ mode }) => mode)]);
  }

  /** Half of them are keys that the user may read, if there are any. */
  pickKey(mode: Mode): string {
    const own = KEYS.filter((key) => this.may("read", mode, key));
    return this.pick(own.length === 0 ? KEYS : this.pick([own, KEYS]));
  }

  pickPrefix(mode: Mode): string {
    return this.pick([...PREFIXES, ...this.#prefixes(mode), ...this.#prefixes(mode)]);
  }

  pickRange(mode: Mode): Range {
    const prefix = this.pick(["", this.pickPrefix(mode), this.pickPrefix(mode)]);
    const bound = (): string | undefined => {
      const key = this.pickKey(mode);
      return this.pick([true, true, false]) && key.startsWith(prefix) ? key : undefined;
    };
    const [start, end] = [bound(), bound()];
    const isReversed = start !== undefined && end !== undefined && start > end;
    return isReversed ? { prefix, start: end, end: start } : { prefix, start, end };
  }

  bucket(mode: Mode): string {
    return bucketOf(this.world, mode);
  }

  may(access: ModelGrant["access"], mode: Mode, key: string): boolean {
    return isGranted(this.world.grants, { access, mode, key });
  }

  mayUse(mode: Mode): boolean {
    return this.#prefixes(mode).length > 0;
  }

  mayReadAll(mode: Mode): boolean {
    return this.#prefixes(mode).includes("");
  }

  /** Compares the range's ends with those of each grant. */
  mayList(mode: Mode, { prefix, start = prefix, end = above(prefix) }: Range): boolean {
    return this.#prefixes(mode).some(
      (granted) => start.startsWith(granted) && end <= above(granted),
    );
  }

  /** Sends a request as the user, which must get 403 exactly if it is not allowed, and no secret. */
  async send(isAllowed: boolean, request: Request): Promise<RawResponse> {
    const { connection, token } = this.world;
    const headers = { ...request.headers, authorization: `Bearer ${token}` };
    const response = await send({ ...connection, ...request, headers });
    const { status, body } = response;
    const what = `${request.method ?? "GET"} ${request.target} ${String(request.body ?? "")} got ${status} ${body.slice(0, 300)}`;
    assert.equal(status !== 403, isAllowed, what);
    assert.ok(status !== 401 && status < 500, what);
    assert.ok(!body.includes(SECRET), what);
    return response;
  }

  /** Like `send`, and records the response. */
  async observe(isAllowed: boolean, request: Request): Promise<RawResponse> {
    const response = await this.send(isAllowed, request);
    const { status, headers, body } = response;
    const isJson = /json/.test(headers["content-type"] ?? "") && body !== "";
    const shown: unknown = isJson ? JSON.parse(body) : body;
    this.record(`${request.method ?? "GET"} ${request.target}`, [
      status,
      headers["kv-deleted"],
      shown,
    ]);
    return response;
  }

  /** Adds what must be the same whatever is stored outside the grants. */
  record(label: string, seen: unknown): void {
    const text = JSON.stringify(seen, function (this: { status?: number }, name, value: unknown) {
      // Other details quote ETags and write ids.
      const isVolatile = VOLATILE.has(name) || (name === "detail" && this.status !== 403);
      return isVolatile ? undefined : value;
    });
    this.transcript.push(`${label} ${text}`.replaceAll(this.world.name, "WORLD"));
  }

  #prefixes(mode: Mode): readonly string[] {
    return this.world.grants.filter((grant) => grant.mode === mode).map(({ prefix }) => prefix);
  }
}

export function pick<T>(rng: SeededRng, choices: readonly T[]): T {
  return choices[rng.below(choices.length)] as T;
}

export function bucketOf({ name }: Pick<World, "name">, mode: Mode): string {
  return `${name}-${mode}`;
}

export function isGranted(
  grants: readonly ModelGrant[],
  { access, mode, key }: Omit<ModelGrant, "prefix"> & { readonly key: string },
): boolean {
  return grants.some(
    (grant) =>
      grant.mode === mode &&
      key.startsWith(grant.prefix) &&
      (access === "read" || grant.access === "write"),
  );
}

/** The first text after all that begin with the prefix. */
function above(prefix: string): string {
  if (prefix === "") return "\uffff";
  return prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
}
