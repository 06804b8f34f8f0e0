import { isOfRegister, type AnyOperation } from "../../test-bench/checker/history.ts";
import { clearestFirst, meaningOf } from "../../test-bench/checker/meanings.ts";
import { onOneLine, quoted } from "../../test-bench/checker/wording.ts";
import { doubtsOf, type Report } from "../../test-bench/report/report.ts";
import type { RecordedHistory } from "./api.ts";

const UNCHECKED_SHOWN_MAX = 3;

/**
 * The clearest violation, in a few lines.
 * @param isAllowed whether the requests' own settings allow all of them
 */
export function violationText(
  { findings, history }: Report,
  { isAllowed }: { readonly isAllowed: boolean },
): string {
  const [clearest, ...others] = clearestFirst(findings);
  const violation = clearest?.violations[0];
  if (clearest === undefined || violation === undefined) throw new Error("there is no violation");
  const { checker } = clearest;
  const lines = [
    `The history has ${meaningOf(checker)} (${checker}).`,
    onOneLine(`  key ${quoted(violation.key)}: ${violation.sentence}`),
  ];
  if (isAllowed) {
    const settings = settingsOf(history.operations.filter(({ key }) => key === violation.key));
    lines.push(
      `The requests' settings allow this (${settings}). Use majority quorums and sync durability, or pass allowAnomalies: true.`,
    );
  } else if (
    findings.some((it) => it.verdict === "false" && ["unwritten", "counter"].includes(it.checker))
  ) {
    lines.push(
      "Check that every client that writes this key is recorded, from the key's first write on.",
    );
  }
  if (others.length > 0) lines.push(`Also violated: ${others.map((it) => it.checker).join(", ")}.`);
  return lines.join("\n");
}

export function undecidedText(report: Report, unchecked: RecordedHistory["unchecked"]): string {
  return [
    "The history is undecided, which does not count as passed.",
    ...doubtsOf(report),
    ...unchecked
      .slice(0, UNCHECKED_SHOWN_MAX)
      .map(({ key, reason }) =>
        onOneLine(`The key ${quoted(key)} is not checked, because ${reason}.`),
      ),
    "In a property, pass { pre: fc.pre } to skip such histories.",
  ].join("\n");
}

/** The weakest of each setting. */
function settingsOf(operations: readonly AnyOperation[]): string {
  const all = operations.filter(isOfRegister);
  const least = (sizes: readonly number[]): number =>
    sizes.reduce((a, b) => Math.min(a, b), Infinity);
  const [reads, writes] = [
    all.filter(({ kind }) => kind === "get"),
    all.filter(({ kind }) => kind !== "get"),
  ];
  const durability = writes.some((it) => it.durability === "async") ? "async" : "sync";
  const sizes = {
    N: all.map(({ n }) => n),
    R: reads.map(({ r }) => r),
    W: writes.map(({ w }) => w),
  };
  const known = Object.entries(sizes).filter(([, values]) => values.length > 0);
  return [...known.map(([name, values]) => `${name}=${least(values)}`), durability].join(", ");
}
