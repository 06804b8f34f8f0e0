import { contentsIn } from "../../../../client/responses/value-fields.ts";
import { utf8Text } from "../../../../core/encoding/bytes.ts";
import { fieldsOf, textIn } from "../../../../core/encoding/json-fields.ts";
import { byteTextOf, type ByteText, type NamedKey } from "../names/byte-text.ts";
import { sizeText } from "../../../../core/config/byte-size.ts";

const PREVIEW_LENGTH = 160;

/** One entry of the change feed, prepared for display. */
export interface Change {
  readonly key: ByteText;
  readonly what: "written" | "deleted" | "expired" | "siblings";
  /** The start of the value, or a description of it; empty if there is no value or it was not sent. */
  readonly preview: string;
  /** ISO 8601; undefined if the tombstone has been garbage-collected. */
  readonly at: string | undefined;
  /** Identifies this state of the key, to detect duplicate deliveries. */
  readonly state: string;
}

export function changeOf(item: NamedKey): Change {
  const fields = fieldsOf(item) ?? new Map<string, unknown>();
  const contents = contentsIn(fields);
  const what = fields.has("deleted")
    ? "deleted"
    : fields.has("expired")
      ? "expired"
      : contents?.kind === "siblings"
        ? "siblings"
        : "written";
  const preview =
    contents === undefined
      ? ""
      : contents.kind === "siblings"
        ? `${contents.siblings.length} siblings`
        : previewOf(contents.value);
  const newest = contents?.kind === "siblings" ? contents.siblings[0]?.lastModified : undefined;
  const at = textIn(fields, "lastModified") ?? newest;
  return { key: byteTextOf(item), what, preview, at, state: `${what} ${textIn(fields, "etag")}` };
}

function previewOf(value: Uint8Array): string {
  if (value.length === 0) return "empty";
  const text = utf8Text(value);
  if (text === undefined) return `binary, ${sizeText(value.length)}`;
  return text.slice(0, PREVIEW_LENGTH).replace(/\s+/g, " ");
}
