import { shown, tagOf } from "../arguments.ts";

const ITEM_LENGTH_MAX = 1_024;
const AMOUNT_MAX = 1e12;

/** One item, or several. */
export type Items = string | readonly string[] | ReadonlySet<string>;

/** Items, each with a number of units. */
export type Amounts = Readonly<Record<string, number>> | ReadonlyMap<string, number>;

/** The items, each with this amount. @throws TypeError, RangeError */
export function eachOf(items: unknown, amount: number): Map<string, number> {
  if (!isItems(items))
    throw new TypeError(`expected a string, or an array or Set of strings, not ${shown(items)}`);
  return new Map(listOf(items).map((item) => [item, amount]));
}

/** @param each the amount of an item that is given without one @throws TypeError, RangeError */
export function amountsOf(items: unknown, each: number): Map<string, number> {
  const amounts = new Map<string, number>();
  if (isItems(items)) {
    for (const item of listOf(items)) amounts.set(item, (amounts.get(item) ?? 0) + each);
    return amounts;
  }
  for (const [item, amount] of entriesOf(items)) {
    if (typeof amount !== "number")
      throw new TypeError(`an amount must be a number, not ${shown(amount)}`);
    if (!Number.isInteger(amount) || amount < 0 || amount > AMOUNT_MAX) {
      const advice = amount < 0 ? ": to lower a count, pass remove() a positive amount" : "";
      throw new RangeError(`an amount must be an integer from 0 to 10^12, not ${amount}${advice}`);
    }
    if (amount > 0) amounts.set(itemOf(item), amount);
  }
  return amounts;
}

function isItems(items: unknown): items is string | Iterable<unknown> {
  return typeof items === "string" || Array.isArray(items) || tagOf(items) === "Set";
}

function listOf(items: string | Iterable<unknown>): readonly string[] {
  return Array.from(typeof items === "string" ? [items] : items, (item) => itemOf(item));
}

function entriesOf(amounts: unknown): Iterable<readonly [unknown, unknown]> {
  if (tagOf(amounts) === "Map") return amounts as ReadonlyMap<unknown, unknown>;
  if (tagOf(amounts) === "Object") return Object.entries(amounts as object);
  throw new TypeError(
    `expected an item, an array of items, or amounts such as { apples: 2 }, not ${shown(amounts)}`,
  );
}

function itemOf(item: unknown): string {
  if (typeof item !== "string") throw new TypeError(`an item must be a string, not ${shown(item)}`);
  if (item.length > ITEM_LENGTH_MAX)
    throw new RangeError(`an item has ${item.length} characters, but at most 1,024 are allowed`);
  return item;
}
