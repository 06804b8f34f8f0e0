import { listed } from "../../../../health/names.ts";
import { itemsIn } from "../clients/names.ts";

/** A cart with more items is described by its item count. */
const ITEMS_MAX = 4;

/** Formats values for display. The items of a cart are joined by "+", and siblings by commas and "and". */
export function named(values: readonly string[]): string {
  if (values.length === 0) return "nothing";
  return listed(
    values.map((value) => {
      const items = itemsIn([value]);
      return items.length > ITEMS_MAX
        ? `a cart of ${items.length} items`
        : value.replaceAll("+", "\u2009+\u2009");
    }),
  );
}

export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}
