import { fromBase64, utf8 } from "../../core/encoding/bytes.ts";
import { textIn } from "../../core/encoding/json-fields.ts";
import type { QuorumFacts } from "./response.ts";
import { readable } from "./readable.ts";
import { siblingsOf, UNTYPED, withLease, type Conflict, type Found } from "./reading.ts";

type Fields = ReadonlyMap<string, unknown>;

/** A read result without the fields that only a quorum read provides. */
export type Contents<Read> = Omit<Read, "quorum" | "context" | "etag">;

/**
 * Parses a key's value or siblings from a response with several keys.
 * @returns undefined if the fields are invalid
 */
export function contentsIn(fields: Fields): Contents<Found> | Contents<Conflict> | undefined {
  const text = (name: string): string | undefined => textIn(fields, name);
  if (fields.has("siblings")) {
    const siblings = siblingsOf(fields.get("siblings"));
    return siblings && readable<Contents<Conflict>>({ kind: "siblings", siblings });
  }
  const plain = text("value");
  const value = plain === undefined ? fromBase64(text("value64") ?? "-") : utf8(plain);
  if (value === undefined) return undefined;
  const found = readable<Contents<Found>>({
    kind: "value",
    value,
    contentType: text("contentType") ?? UNTYPED,
    contentEncoding: text("contentEncoding"),
    lastModified: text("lastModified"),
    expiresAt: text("expiresAt"),
    writeId: text("writeId"),
  });
  return withLease(found, fields.get("lease"));
}

/** Like {@link heldIn}, for responses in which each key was read with a quorum. */
export function readingIn(fields: Fields, quorum: QuorumFacts): Found | Conflict | undefined {
  const contents = contentsIn(fields);
  const [etag, context] = [textIn(fields, "etag"), textIn(fields, "context")];
  return contents && Object.assign(contents, { etag, context, quorum });
}
