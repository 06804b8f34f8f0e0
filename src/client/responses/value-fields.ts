import { fromBase64, utf8 } from "../../core/encoding/bytes.ts";
import { textIn } from "../../core/encoding/json-fields.ts";
import type { QuorumFacts } from "./response.ts";
import { readable } from "./readable.ts";
import { siblingsOf, UNTYPED } from "./reading.ts";
import type { Conflict, Found } from "./reading.ts";

type Fields = ReadonlyMap<string, unknown>;

/** Without what only a read of the key tells. */
export type Held<Read> = Omit<Read, "quorum" | "context" | "etag">;

/**
 * What a key holds, as answers with several keys tell it.
 * @returns undefined for anything that a node would not answer
 */
export function heldIn(fields: Fields): Held<Found> | Held<Conflict> | undefined {
  const text = (name: string): string | undefined => textIn(fields, name);
  if (fields.has("siblings")) {
    const siblings = siblingsOf(fields.get("siblings"));
    return siblings && readable<Held<Conflict>>({ kind: "siblings", siblings });
  }
  const plain = text("value");
  const value = plain === undefined ? fromBase64(text("value64") ?? "-") : utf8(plain);
  if (value === undefined) return undefined;
  return readable<Held<Found>>({
    kind: "value",
    value,
    contentType: text("contentType") ?? UNTYPED,
    contentEncoding: text("contentEncoding"),
    lastModified: text("lastModified"),
    expiresAt: text("expiresAt"),
    writeId: text("writeId"),
  });
}

/** The same where each key was read. */
export function readingIn(fields: Fields, quorum: QuorumFacts): Found | Conflict | undefined {
  const held = heldIn(fields);
  const [etag, context] = [textIn(fields, "etag"), textIn(fields, "context")];
  return held && Object.assign(held, { etag, context, quorum });
}
