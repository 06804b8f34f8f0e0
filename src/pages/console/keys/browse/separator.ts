import type { ByteText } from "../names/byte-text.ts";

/** The characters that can end a folder name. */
export const SEPARATORS = ["/", ":"] as const;
export type Separator = (typeof SEPARATORS)[number];

export function separatorOf(prefix: ByteText, keys: readonly ByteText[]): Separator {
  const last = SEPARATORS.find((sign) => prefix.endsWith(sign));
  if (last !== undefined) return last;
  const holds = (sign: Separator): boolean =>
    prefix.includes(sign) || keys.some((key) => key.includes(sign, prefix.length));
  return SEPARATORS.find(holds) ?? "/";
}

/** Returns the enclosing folders, outermost first: `a/b/c` is in `a/` and `a/b/`. A folder includes itself. */
export function foldersOf(key: ByteText, separator: Separator): readonly ByteText[] {
  return Array.from(key.matchAll(new RegExp(separator, "g")), ({ index }) =>
    key.slice(0, index + 1),
  );
}
