import type { Settings } from "../../model/cluster/settings.ts";
import type { Session } from "../play/session.ts";

/** The verdict on the last operation. While the random workload runs, the last anomaly stays visible instead. */
export function VerdictPanel({ session }: { session: Session }) {
  const { entries, picture } = session.player;
  const verdicts = entries.value.flatMap((entry) => entry.verdict ?? []);
  const hasWorkload = picture.value?.hasWorkload === true;
  const wrong = hasWorkload ? verdicts.findLast(({ tone }) => tone === "bad") : undefined;
  const verdict = wrong ?? verdicts.at(-1);
  if (verdict === undefined) {
    return <Legend />;
  }
  const { instead, sentence, title, tone } = verdict;
  // A scenario offers its own replay when it ends.
  const isOffered = instead !== undefined && session.scene.value.kind !== "story";
  return (
    <section class={`verdict ${tone}`} aria-label="Result">
      <div>
        <h2>{title}</h2>
        <p>{sentence}</p>
      </div>
      {isOffered && (
        <button type="button" onClick={() => void session.repeat(instead, wordsFor(instead))}>
          Replay with {wordsFor(instead)}
        </button>
      )}
    </section>
  );
}

/** The legend of the message symbols, shown until the first verdict. */
function Legend() {
  return (
    <dl class="verdict legend">
      {SIGNS.map(([sign, kind, meaning]) => (
        <div key={sign}>
          <dt class={kind}>{sign}</dt>
          <dd>{meaning}</dd>
        </div>
      ))}
    </dl>
  );
}

const SIGNS = [
  ["?", "asks", "read request"],
  ["A", "hue-0", "carries a value"],
  ["✓", "agrees", "acknowledged"],
  ["✕", "refuses", "rejected"],
] as const;

/** `mode lww, R = W = 1` */
function wordsFor({ mode, n, r, w }: Partial<Settings>): string {
  const sizes = r === w ? { "R = W": r } : { R: r, W: w };
  const all = Object.entries({ N: n, ...sizes }).flatMap(([name, size]) =>
    size === undefined ? [] : [`${name} = ${size}`],
  );
  return [...(mode === undefined ? [] : [`mode ${mode}`]), ...all].join(", ");
}
