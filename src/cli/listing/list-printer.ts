import type { Output } from "../output/output.ts";

interface Forms<T> {
  /** The text form, without a line ending. */
  readonly line: (item: T) => string;
  readonly json: (item: T) => object;
}

/** Prints a list incrementally, because it may not fit in memory. */
export class ListPrinter<T> {
  readonly #output: Output;
  readonly #forms: Forms<T>;
  #printed = 0;

  constructor(output: Output, forms: Forms<T>) {
    this.#output = output;
    this.#forms = forms;
  }

  async print(items: readonly T[]): Promise<void> {
    if (items.length > 0) await this.#output.piece(items.map((item) => this.#text(item)).join(""));
  }

  async end(): Promise<void> {
    if (this.#output.format === "json")
      await this.#output.data(this.#printed > 0 ? "\n]\n" : "[]\n");
  }

  #text(item: T): string {
    const { format } = this.#output;
    this.#printed += 1;
    if (format === "table") return `${this.#forms.line(item)}\n`;
    const json = JSON.stringify(this.#forms.json(item));
    if (format === "jsonl") return `${json}\n`;
    return `${this.#printed === 1 ? "[" : ","}\n  ${json}`;
  }
}
