import { utf8Text } from "./bytes.ts";

/** @returns undefined unless the bytes are JSON in UTF-8 */
export function jsonOf(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(utf8Text(bytes) ?? "");
  } catch {
    return undefined;
  }
}

/** The fields of untrusted JSON. @returns undefined unless it is an object */
export function fieldsOf(json: unknown): ReadonlyMap<string, unknown> | undefined {
  if (typeof json !== "object" || json === null || Array.isArray(json)) return undefined;
  return new Map(Object.entries(json));
}

/** @returns undefined if the field is missing or not a string */
export function textIn(fields: ReadonlyMap<string, unknown>, name: string): string | undefined {
  const value = fields.get(name);
  return typeof value === "string" ? value : undefined;
}

export function isText(json: unknown): json is string {
  return typeof json === "string";
}

export function isCount(json: unknown): json is number {
  return Number.isSafeInteger(json) && Number(json) >= 0;
}
