/** A text value, normalised for a textarea. */
export interface Editable {
  readonly text: string;
  /** The original line ending. A textarea uses only `\n`. */
  readonly lineEnd: "\n" | "\r\n";
}

/** @returns undefined if the line endings are mixed, because an edit would change them */
export function editable(text: string): Editable | undefined {
  const lines = text.replaceAll("\r\n", "\n");
  if (!text.includes("\r")) return { text, lineEnd: "\n" };
  const isMixed = lines.includes("\r") || lines.replaceAll("\n", "\r\n") !== text;
  return isMixed ? undefined : { text: lines, lineEnd: "\r\n" };
}

export function edited(text: string, { lineEnd }: Pick<Editable, "lineEnd">): string {
  return lineEnd === "\n" ? text : text.replaceAll("\n", lineEnd);
}
