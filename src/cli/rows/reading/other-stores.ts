// The JSON that etcd and Consul export, and advice for that of stores which kv does not read.
import { malformed, type Fields } from "../row.ts";
import { Unstorable } from "../unstorable.ts";
import type { Reading } from "./reading.ts";

const ETCD_RESPONSE = new Set(["header", "kvs", "more", "count"]);
/** `consul kv export` writes the names in lower case. The HTTP API capitalises them, and adds the last four. */
const CONSUL_KEY =
  /^(?:key|flags|value|namespace|partition|session|lockindex|createindex|modifyindex)$/i;
const WORKERS_KEY = /^(?:key|value|base64|expiration|expiration_ttl|metadata)$/;

export class EtcdResponses {
  readonly #keysOnly: boolean;
  #hasKeys = false;
  #hasValues = false;

  constructor({ keysOnly }: Reading) {
    this.#keysOnly = keysOnly;
  }

  /** etcd leaves out the fields that are empty or 0. */
  rowOf(fields: Fields): Fields {
    this.#hasKeys = true;
    this.#hasValues ||= fields.has("value");
    if (!this.#keysOnly && Number(fields.get("lease") ?? 0) !== 0)
      throw new Unstorable("leases", "the key has a lease in etcd, and would never expire here");
    return new Map<string, unknown>([
      ["key64", fields.get("key") ?? ""],
      ["value64", fields.get("value") ?? ""],
      ["ttl", null],
    ]);
  }

  /** @param response without its keys. @throws CliError if it is incomplete */
  end(response: Fields, where: string): void {
    if (!ETCD_RESPONSE.isSupersetOf(response)) throw malformed(`${where} is not from etcdctl get`);
    if (response.get("more") === true)
      throw malformed("etcdctl has written only the first keys: call it without --limit");
    if (this.#hasKeys && !this.#hasValues && !this.#keysOnly) {
      const advice = `If all values really are empty: jq '.kvs[].value = ""' FILE > keys.json`;
      throw malformed("no key has a value: call etcdctl without --keys-only", advice);
    }
    [this.#hasKeys, this.#hasValues] = [false, false];
  }
}

export function isConsulKey(fields: Fields): boolean {
  const flags = fields.get("flags") ?? fields.get("Flags");
  return typeof flags === "number" && fields.keys().every((name) => CONSUL_KEY.test(name));
}

/** From `consul kv export` or `GET /v1/kv/?recurse`, whose values are in base64. */
export function consulRow(
  raw: Fields,
  { keysOnly, ignored }: Reading,
): { row: Fields; scope: string } {
  const fields = new Map(raw.entries().map(([name, value]) => [name.toLowerCase(), value]));
  const [value, flags = 0] = [fields.get("value"), fields.get("flags")];
  if (!keysOnly && (fields.has("session") || CONSUL_LOCK_FLAGS.includes(Number(flags))))
    throw new Unstorable("leases", "the key is a lock in Consul, and would never expire here");
  if (!ignored.matches("flags") && !keysOnly && flags !== 0)
    throw malformed(
      "the key has flags in Consul",
      "--ignore-column flags imports it without them.",
    );
  const row = new Map([
    ["key", fields.get("key")],
    ["value64", value === null ? "" : value],
    ["ttl", null],
  ]);
  return { row, scope: JSON.stringify([fields.get("partition"), fields.get("namespace")]) };
}

/** An export has no sessions, but Consul marks its locks and semaphores with these flags. */
const CONSUL_LOCK_FLAGS = [0x2ddccbc058a50c18n, 0xe0f69a2baa414de0n].map(Number);

/** Choosing columns would store base64 as text, or drop expiries. @throws CliError with a conversion */
export function rejectOtherStore(names: readonly string[], reading: Reading): void {
  const { keyColumn, valueColumn, ttlColumn, expiresColumn, keysOnly } = reading;
  if (keysOnly) return;
  if (names.join() === "Item" && keyColumn === undefined) {
    throw malformed(
      "the row is from an export of DynamoDB",
      "If its partition key is called id: gzip -dcf FILE | jq -c '{key: .Item.id[], value: .Item}' > rows.jsonl",
    );
  }
  const unused = names.filter((name) => name !== ttlColumn && name !== expiresColumn);
  const lost = unused.find((name) => /^(?:base64|expiration|expiration_ttl)$/.test(name));
  if (lost !== undefined && names.every((name) => WORKERS_KEY.test(name))) {
    throw malformed(
      `the row has '${lost}', as in a bulk file of Cloudflare Workers KV`,
      `To convert such a file: jq -c '${WORKERS_FILTER}' FILE > rows.jsonl\n  Otherwise, name that field with --ignore-column, --ttl-column or --expires-column.`,
    );
  }
  const isChosen = (keyColumn ?? valueColumn) !== undefined;
  if (
    isChosen &&
    names.some((it) => /^flags$/i.test(it)) &&
    names.every((it) => CONSUL_KEY.test(it))
  ) {
    throw malformed(
      "the row looks like a key of Consul, whose value is in base64",
      "Omit --key-column and --value-column to decode it, or add --ignore-column flags to store the text as it is.",
    );
  }
}

const WORKERS_FILTER =
  '.[] | {key, (if .base64 then "value64" else "value" end): .value} + ' +
  "if .expiration_ttl then {ttl: .expiration_ttl} else {expiresAt: .expiration} end";
