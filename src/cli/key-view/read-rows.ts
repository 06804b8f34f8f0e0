import type { ExplainedRead, KeyExplanation } from "../../client/responses/key-explanation.ts";
import type { VersionLabels } from "../../health/key/version-labels.ts";

export const READ_HEAD = ["READ", "RETURNS", "WHEN THESE RESPOND", ""];

/** What reads would return now: one row for each R and result. */
export function readRows(
  { n, reads, replicas }: KeyExplanation,
  labels: VersionLabels,
): readonly (readonly string[])[] {
  const allRespond = replicas.every(({ answer }) => answer === "ok");
  return (reads ?? []).flatMap(({ r, results }) =>
    results.map((result, index) => [
      index === 0 ? `R=${r}` : "",
      returnsText(result, labels),
      allRespond && results.length === 1 ? `${r === n ? "all" : "any"} ${r}` : fromText(result),
      result.repairs ? "writes back" : "",
    ]),
  );
}

function returnsText({ outcome, versions }: ExplainedRead, labels: VersionLabels): string {
  const named = labels.of(versions);
  switch (outcome) {
    case "found":
      return named;
    case "siblings":
      return `300, all of ${named}`;
    case "deleted":
    case "expired":
      return `404, ${named} is ${outcome === "deleted" ? "a delete" : "expired"}`;
    case "absent":
      return "404, no version is stored";
    default:
      return `error ${outcome}`;
  }
}

function fromText({ from }: ExplainedRead): string {
  return from.length === 0 ? "too few respond" : from.map((set) => set.join("+")).join(", ");
}
