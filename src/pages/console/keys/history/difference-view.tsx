import { useMemo } from "preact/hooks";
import { differenceOf, type Side } from "./difference.ts";

const TAGS = { added: "ins", removed: "del", same: "span", note: "em" } as const;
const SIGNS = { added: "+ ", removed: "- ", same: "  ", note: "" } as const;

export function DifferenceView({ from, to }: { readonly from: Side; readonly to: Side }) {
  const chunks = useMemo(() => differenceOf(from, to), [from, to]);
  return (
    <pre class="difference" role="group" aria-label="Difference" tabIndex={0}>
      {chunks.map(({ kind, text }, at) => {
        const Tag = TAGS[kind];
        return <Tag key={at}>{SIGNS[kind] + text.replaceAll("\n", `\n${SIGNS[kind]}`)}</Tag>;
      })}
    </pre>
  );
}
