import { utf8Text } from "../../core/encoding/bytes.ts";
import { PlainNames } from "../listing/plain-names.ts";
import { keyFields, valueFields } from "../output/json-bytes.ts";
import { errorLine, type Output } from "../output/output.ts";
import type { Stored } from "./decide.ts";
import { differenceLines } from "./difference.ts";
import type { KeyResult } from "./key-rollback.ts";

const TOTAL_OF = {
  restore: "restored",
  delete: "deleted",
  unchanged: "unchanged",
  "lock-kept": "locksKept",
  conflict: "conflicts",
  failed: "failed",
} as const;

export type Totals = Record<(typeof TOTAL_OF)[KeyResult["action"]], number>;

/**
 * Prints each key's result as it comes, and then the totals. A closed pipe does not stop it, so that `| head` leaves no
 * rollback half done.
 */
export class RollbackReport {
  readonly totals: Totals = {
    restored: 0,
    deleted: 0,
    unchanged: 0,
    locksKept: 0,
    conflicts: 0,
    failed: 0,
  };
  readonly #output: Output;
  readonly #dryRun: boolean;
  readonly #names = new PlainNames();
  #printed = 0;

  constructor({ dryRun }: { readonly dryRun: boolean }, output: Output) {
    this.#dryRun = dryRun;
    this.#output = output;
  }

  async add(result: KeyResult): Promise<void> {
    this.totals[TOTAL_OF[result.action]] += 1;
    if (result.action === "unchanged") return;
    const { format } = this.#output;
    this.#printed += 1;
    if (format === "table") return this.#output.data(this.#text(result));
    const json = JSON.stringify(this.#json(result));
    const before = this.#printed === 1 ? '{"keys": [' : ",";
    await this.#output.data(format === "jsonl" ? `${json}\n` : `${before}\n  ${json}`);
  }

  /** @param facts for programs, beside the totals */
  async end(facts: object): Promise<void> {
    const output = this.#output;
    const summary = JSON.stringify({ ...facts, dryRun: this.#dryRun, ...this.totals });
    if (output.format === "jsonl") return output.data(`${summary}\n`);
    if (output.format === "json")
      return output.data(`${this.#printed === 0 ? '{"keys": [' : "\n"}], ${summary.slice(1)}\n`);
    const { restored, deleted, unchanged, locksKept, conflicts, failed } = this.totals;
    const others = Object.entries({
      "already as then": unchanged,
      "locks kept": locksKept,
      conflicts,
      failed,
    });
    const parts = [
      this.#dryRun
        ? `would restore ${restored}, delete ${deleted}`
        : `restored ${restored}, deleted ${deleted}`,
      ...others.flatMap(([name, count]) => (count === 0 ? [] : `${name} ${count}`)),
    ];
    await output.data(`${parts.join(", ")}\n`);
    await this.#names.report(output);
  }

  #text(result: KeyResult): string {
    const output = this.#output;
    const reason = reasonOf(result);
    const name = this.#names.of(utf8Text(result.key) ?? result.key);
    const head = `${result.action.padEnd(9)} ${name}${reason === undefined ? "" : `: ${reason}`}`;
    const lines = this.#showsValues(result) ? differenceLines(result.from, result.to) : [];
    const painted = lines.map((line) => {
      const text = `  ${line.charAt(0)} ${output.plain(line.slice(1))}`;
      if (line.startsWith(" ")) return text;
      return line.startsWith("-") ? output.colors.red(text) : output.colors.green(text);
    });
    return [output.plain(head), ...painted, ""].join("\n");
  }

  #json(result: KeyResult): object {
    return {
      ...keyFields(result.key),
      action: result.action,
      reason: reasonOf(result),
      ...(this.#showsValues(result) && {
        from: result.from.map(storedJson),
        to: result.to.map(storedJson),
      }),
    };
  }

  #showsValues(result: KeyResult): result is Exclude<KeyResult, { action: "failed" }> {
    return this.#dryRun && result.action !== "failed" && result.action !== "lock-kept";
  }
}

function reasonOf(result: KeyResult): string | undefined {
  if (result.action !== "failed") return result.reason;
  const doubt = result.error.outcome === "unknown" ? " (it may have been written)" : "";
  return errorLine(result.error) + doubt;
}

function storedJson({ value, contentType, contentEncoding, expiresAt }: Stored): object {
  return { ...valueFields(value), contentType, contentEncoding, expiresAt };
}
