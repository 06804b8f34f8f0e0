import { KvError, excerpt } from "../errors.ts";

// Parsers for the values of node options. Each throws KvError `option-invalid`, to which the caller adds the option's
// name.

export interface Limits {
  readonly min: number;
  readonly max: number;
}

export function integer({ min, max }: Limits): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (!/^\d+$/.test(text) || !Number.isSafeInteger(value) || value < min || value > max) {
      throw new KvError(
        "option-invalid",
        `${excerpt(text)} is not an integer from ${min} to ${max}`,
      );
    }
    return value;
  };
}

/** Also accepts 0, which has a special meaning. */
export function orZero(parse: (text: string) => number): (text: string) => number {
  return (text) => (text === "0" ? 0 : parse(text));
}

export function oneOf<const T extends string>(...choices: readonly T[]): (text: string) => T {
  return (text) => {
    const choice = choices.find((candidate) => candidate === text);
    if (choice === undefined) {
      throw new KvError("option-invalid", `${excerpt(text)} is not one of ${choices.join(", ")}`);
    }
    return choice;
  };
}

export function flag(text: string): boolean {
  if (text !== "true" && text !== "false") {
    throw new KvError("option-invalid", `${excerpt(text)} is neither true nor false`);
  }
  return text === "true";
}

export function nonEmpty(text: string): string {
  if (text === "") throw new KvError("option-invalid", "the value is empty");
  return text;
}
