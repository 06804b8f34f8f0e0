import type { VersionLabels } from "../../../../health/key/version-labels.ts";

/** The number of distinguishable version colours. */
const COLOURS = 6;

interface ChipsProps {
  readonly dots: readonly string[];
  readonly labels: VersionLabels;
  /** The text to show if there are no versions. */
  readonly none: string;
}

/** Shows versions as coloured letters. */
export function Chips({ dots, labels, none }: ChipsProps) {
  if (dots.length === 0) return <span class="chip none">{none}</span>;
  return (
    <span class="chips">
      {dots
        .toSorted((a, b) => placeOf(a, labels) - placeOf(b, labels))
        .map((dot) => (
          <span key={dot} class={`chip ${colourOf(dot, labels)}`}>
            {labels.of([dot])}
          </span>
        ))}
    </span>
  );
}

function placeOf(dot: string, { versions }: VersionLabels): number {
  return versions.findIndex((version) => version.dot === dot);
}

export function colourOf(dot: string | undefined, labels: VersionLabels): string {
  const place = dot === undefined ? -1 : placeOf(dot, labels);
  return place < 0 ? "colourless" : `version-${place % COLOURS}`;
}
