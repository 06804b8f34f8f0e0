/**
 * Encodes a set or a counter as the one value of a key that keeps siblings. A value begins with the id of its write, so
 * that no two writes have the same value: `42.7|42.3,42.7`, `42.7|c0.0=5,c1.0=2`.
 */
export function elementsIn(values: readonly string[]): readonly string[] {
  return [...new Set(values.flatMap(partsOf))];
}

export function addElement(values: readonly string[], element: string): string {
  return `${element}|${[...elementsIn(values), element].join()}`;
}

/** An entry only grows, so the greater of two values is the later one. */
function entriesIn(values: readonly string[]): Map<string, number> {
  const entries = new Map<string, number>();
  for (const part of values.flatMap(partsOf)) {
    const [name = "", amount = "0"] = part.split("=");
    entries.set(name, Math.max(entries.get(name) ?? 0, Number(amount)));
  }
  return entries;
}

export function sumOf(values: readonly string[]): number {
  return [...entriesIn(values).values()].reduce((sum, amount) => sum + amount, 0);
}

export function addAmount(
  values: readonly string[],
  { id, entry, amount }: { id: string; entry: string; amount: number },
): string {
  const entries = entriesIn(values);
  entries.set(entry, (entries.get(entry) ?? 0) + amount);
  return `${id}|${[...entries].map(([name, sum]) => `${name}=${sum}`).join()}`;
}

function partsOf(value: string): readonly string[] {
  const list = value.slice(value.indexOf("|") + 1);
  return list === "" ? [] : list.split(",");
}
