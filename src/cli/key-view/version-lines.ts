import type { ExplainedVersion, KeyExplanation } from "../../client/responses/key-explanation.ts";
import type { VersionLabels } from "../../health/key/version-labels.ts";
import { sizeText } from "../../core/config/byte-size.ts";

/** Two lines for each version that some replica holds, newest first. */
export function versionLines(explained: KeyExplanation, labels: VersionLabels): readonly string[] {
  const { newest } = explained;
  return labels.versions.flatMap((version) => {
    const label = labels.of([version.dot]);
    const mark = newest.includes(version.dot) ? "newest: " : "older: ";
    return [
      `${label}  ${mark}${whatText(version)}${endText(version, explained)}, written ${version.time} +${version.counter}`,
      `${" ".repeat(label.length)}  dot ${version.dot}, write id ${version.writeId}`,
    ];
  });
}

function whatText(version: ExplainedVersion): string {
  const { tombstone, valueBytes, contentType, contentEncoding, expiresAt } = version;
  // An expired sibling may have had its value dropped, leaving only the version.
  const tombstoneText = expiresAt === null ? "deleted" : "value dropped";
  const what = tombstone ? [tombstoneText] : ["value", sizeText(valueBytes ?? 0)];
  if (contentType !== null) what.push(contentType);
  if (contentEncoding !== null) what.push(contentEncoding);
  return what.join(", ");
}

/** Clocks differ: while the version has expired by some of them only, their nodes are named. */
function endText({ dot, expiresAt }: ExplainedVersion, explained: KeyExplanation): string {
  if (expiresAt === null) return "";
  const judged = explained.replicas.flatMap(({ node, record }) =>
    (record?.versions ?? []).flatMap(({ dot: held, expiredBy }) => {
      if (held !== dot) return [];
      return [
        { node, over: expiredBy.includes("replica") },
        { node: explained.node, over: expiredBy.includes("coordinator") },
      ];
    }),
  );
  const over = new Set(judged.filter((one) => one.over).map(({ node }) => node));
  if (over.size === 0) return `, expires ${expiresAt}`;
  if (judged.every((one) => one.over)) return `, expired ${expiresAt}`;
  return `, expires ${expiresAt} but has expired by the clock of ${[...over].join(", ")}`;
}
