import type { ListOptions } from "../../client/calls/call-options.ts";
import { keyBytes } from "../../client/calls/target.ts";
import type { KeyValue, KvClient } from "../../client/client.ts";
import { base64url } from "../../core/encoding/bytes.ts";
import { keyName } from "../output/json-bytes.ts";
import { readAhead } from "./read-ahead.ts";
import type { Entry } from "./reading/entry.ts";

export interface KeyEntry extends Entry {
  /** What the key holds, if that is known already. */
  readonly listed?: KeyValue;
}

/**
 * The keys of a listing, as if they were read from a file of keys. It lists their values too, because a mirror's site that
 * refuses reads of `strong` keys still allows that.
 */
export async function* listedKeys(
  client: Pick<KvClient, "list">,
  options: Pick<ListOptions, "bucket" | "prefix" | "r" | "signal" | "timeoutMs">,
): AsyncGenerator<KeyEntry> {
  for await (const { entries } of readAhead(client.list({ ...options, values: true }))) {
    for (const listed of entries) {
      const key = keyBytes(listed.key);
      const fields = new Map([["key64", base64url(key)]]);
      yield { where: `key ${keyName(key)}`, end: 0, fields: () => fields, listed };
    }
  }
}
