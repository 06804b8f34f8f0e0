const LETTERS = "ABCDEFGHIJKLMNOPQRSTUVWXYZ";
const SEPARATOR = "+";

/** Generates the values and items that clients write: A to Z, then AA, AB and so on. */
export class Names {
  #count = 0;

  next(): string {
    this.#count += 1;
    return nameOf(this.#count);
  }
}

function nameOf(number: number): string {
  const [rest, last] = [Math.floor((number - 1) / LETTERS.length), (number - 1) % LETTERS.length];
  return (rest === 0 ? "" : nameOf(rest)) + (LETTERS[last] ?? "");
}

/** The zero-based index of a name. */
export function numberOf(name: string): number {
  let number = 0;
  for (const letter of name) number = number * LETTERS.length + LETTERS.indexOf(letter) + 1;
  return number - 1;
}

/** Encodes a cart as one value with the new item last, so that no two writes have the same value. */
export function cartWith(items: readonly string[], added: string): string {
  return [...items, added].join(SEPARATOR);
}

/** The sorted union of the items in these values. A plain value is a single item. */
export function itemsIn(values: readonly string[]): readonly string[] {
  return [...new Set(values.flatMap((value) => value.split(SEPARATOR)))].toSorted(
    (a, b) => numberOf(a) - numberOf(b),
  );
}

/** The item that was added last to a cart, or a plain value itself. */
export function newestIn(value: string): string {
  return value.slice(value.lastIndexOf(SEPARATOR) + 1);
}

/** Whether any of the values is `name`, or is a cart that contains it. */
export function has(values: readonly string[], name: string): boolean {
  return values.some((value) => value.split(SEPARATOR).includes(name));
}
