/** A JSON token with its kind, for syntax highlighting. */
export interface JsonPart {
  readonly kind: "name" | "text" | "number" | "word" | "sign";
  readonly text: string;
}

const TOKEN = /"(?:[^"\\]|\\.)*"|[-+.\w]+|[[\]{},:]/gs;
const INDENT = "  ";

/**
 * Tokenises and indents JSON. Numbers, duplicate names and escapes are kept as written; parsing and printing would
 * change them.
 *
 * @param json valid JSON
 */
export function jsonParts(json: string): readonly JsonPart[] {
  const tokens = json.match(TOKEN) ?? [];
  const parts: JsonPart[] = [];
  let depth = 0;
  const line = (): string => `\n${INDENT.repeat(depth)}`;
  for (const [at, token] of tokens.entries()) {
    const next = tokens[at + 1] ?? "";
    if (token === "{" || token === "[") {
      const isEmpty = next === "}" || next === "]";
      if (!isEmpty) depth += 1;
      parts.push({ kind: "sign", text: isEmpty ? token : token + line() });
    } else if (token === "}" || token === "]") {
      const wasEmpty = /^[[{]$/.test(tokens[at - 1] ?? "");
      if (!wasEmpty) depth -= 1;
      parts.push({ kind: "sign", text: wasEmpty ? token : line() + token });
    } else if (token === ",") parts.push({ kind: "sign", text: token + line() });
    else if (token === ":") parts.push({ kind: "sign", text: ": " });
    else parts.push({ kind: kindOf(token, next), text: token });
  }
  return parts;
}

export function formattedJson(json: string): string {
  return jsonParts(json)
    .map(({ text }) => text)
    .join("");
}

function kindOf(token: string, next: string): JsonPart["kind"] {
  if (token.startsWith('"')) return next === ":" ? "name" : "text";
  return /^[-\d]/.test(token) ? "number" : "word";
}

/** @returns the parse error, or undefined if the text is valid JSON */
export function jsonProblem(text: string): string | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}
