import type { KeyExplanation } from "../../../../client/responses/key-explanation.ts";
import { hasProperty } from "../../../../core/buckets/bucket-properties.ts";
import type { VersionLabels } from "../../../../health/key/version-labels.ts";
import type { Bracket, ReadLine, ReadResult } from "./brackets.ts";
import { Chips, colourOf } from "./chips.tsx";

interface ReadLaneProps {
  readonly line: ReadLine;
  readonly explained: KeyExplanation;
  readonly labels: VersionLabels;
}

/** The reads with one value of R: a bracket over each replica set, in the colour of its result. */
export function ReadLane({ line, explained, labels }: ReadLaneProps) {
  const { r, results, lanes, setsLeftOut } = line;
  const isOwn = hasProperty(explained.mode, "r") && r === explained.r;
  return (
    <div class={`read ${isOwn ? "own" : ""}`}>
      <div class="asks">
        <strong>R={r}</strong>
        {isOwn && <span class="soft small"> bucket default</span>}
      </div>
      <div class="lanes" aria-hidden="true">
        {lanes.map((lane, index) => (
          <div key={index} class="lane">
            {lane.map((bracket) => (
              <Drawn
                key={bracket.places.join()}
                bracket={bracket}
                colour={colourOf(results[bracket.result]?.versions[0], labels)}
              />
            ))}
          </div>
        ))}
        {setsLeftOut > 0 && <span class="soft small">and {setsLeftOut} more combinations</span>}
      </div>
      <ul class="returns">
        {results.map((result, index) => (
          <li key={index}>
            <Chips dots={result.versions} labels={labels} none="–" />
            <span class="small">{returnsText(result, line)}</span>
          </li>
        ))}
      </ul>
    </div>
  );
}

function Drawn({ bracket: { places }, colour }: { bracket: Bracket; colour: string }) {
  const [first = 0] = places;
  const last = places.at(-1) ?? first;
  const columns = last - first + 1;
  return (
    <>
      <span
        class={`beam ${colour}`}
        style={{
          gridColumn: `${first + 1} / ${last + 2}`,
          marginInline: columns === 1 ? "calc(50% - 0.75rem)" : `${50 / columns}%`,
        }}
      />
      {places.map((place) => (
        <span key={place} class={`leg ${colour}`} style={{ gridColumn: place + 1 }} />
      ))}
    </>
  );
}

const OUTCOMES: ReadonlyMap<string, string> = new Map([
  ["found", ""],
  ["siblings", "siblings"],
  ["deleted", "not found: deleted"],
  ["expired", "not found: expired"],
  ["absent", "not found"],
  ["read-unavailable", "error: too few replicas available"],
  ["read-timeout", "error: too few replicas respond in time"],
]);
const REPAIRS = { all: "with read repair", some: "possibly with read repair", none: "" } as const;
/** Above this many replica sets, the text gives a count instead of names. */
const SETS_MAX = 3;

function returnsText({ outcome, repairs, from }: ReadResult, { results, r }: ReadLine): string {
  const sets = results.reduce((count, result) => count + result.from.length, 0);
  const who =
    results.length === 1
      ? sets === 1
        ? `if all ${r} respond`
        : "from any replicas"
      : from.length > SETS_MAX
        ? `in ${from.length} of ${sets} cases`
        : `from ${from.map((nodes) => nodes.join("+")).join(" or ")}`;
  const words = [OUTCOMES.get(outcome) ?? `error ${outcome}`, sets === 0 ? "" : who];
  return [...words, REPAIRS[repairs]].filter((word) => word !== "").join(", ");
}
