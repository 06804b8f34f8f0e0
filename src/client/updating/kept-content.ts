import { withoutLabel } from "../../core/version/strong/lease-label.ts";
import { IS_JSON, type PutOptions, type UpdateOptions } from "../calls/call-options.ts";
import { JSON_TYPE, type Value } from "../calls/content.ts";
import type { ValueCopy } from "../calls/copies.ts";
import { contentsOf, type ReadResult } from "../responses/reading.ts";

/** `application/json`, `application/vnd.api+json` and the like, with or without parameters. */
const JSON_TYPES = /^[^;]*[/+]json\s*(?:;|$)/i;

/**
 * The content type and encoding of an update's value: the caller's, or else those that still describe it.
 * @param merged its `contentType` is the caller's, or the default for JSON
 * @throws TypeError if only the caller can know whether the new bytes are encoded as the old ones were
 */
export function keptContentOf(
  reading: ReadResult,
  merged: ValueCopy,
  options: UpdateOptions,
): Pick<PutOptions, "contentType" | "contentEncoding"> {
  const { contentType, contentEncoding } = options;
  const contents = contentsOf(reading);
  const encoded = contents.find((content) => isEncoding(content.contentEncoding));
  if (encoded !== undefined && contentEncoding === undefined && !isText(merged.value)) {
    throw new TypeError(
      `the value has the encoding '${encoded.contentEncoding}': pass that as contentEncoding if the new bytes have it too, or else 'identity'`,
    );
  }
  if (contentType !== undefined) return { contentType, contentEncoding };
  const [stored, ...others] = new Set(contents.map((content) => content.contentType));
  const common = others.length === 0 ? stored : undefined;
  // A lock's label would make the new value a lock too.
  const kept = options.keepTtl === true ? common : common && withoutLabel(common);
  const isJson = options[IS_JSON] === true || merged.contentType !== undefined;
  return {
    contentType: isJson && !JSON_TYPES.test(kept ?? "") ? JSON_TYPE : kept,
    contentEncoding,
  };
}

function isEncoding(name: string | undefined): boolean {
  return name !== undefined && name !== "identity";
}

function isText(value: Value): boolean {
  return typeof value === "string";
}
