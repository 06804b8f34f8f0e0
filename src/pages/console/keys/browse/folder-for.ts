import type { ByteText } from "../names/byte-text.ts";
import type { KeysPlace } from "../names/place.ts";
import { foldersOf, separatorOf } from "./separator.ts";

/** Chooses the folder to list. Opening a key keeps the folder or the search results in which the user found it. */
export function folderFor(
  { key, prefix }: Pick<KeysPlace, "key" | "prefix">,
  shown: ByteText | undefined,
): ByteText {
  if (prefix !== undefined || key === undefined) return prefix ?? "";
  if (shown !== undefined && key.startsWith(shown)) return shown;
  return foldersOf(key, separatorOf("", [key])).at(-1) ?? "";
}
