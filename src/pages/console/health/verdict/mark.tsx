/** A tick, an exclamation mark or a cross, so that the state is not conveyed by colour alone. */
const SHAPES = {
  good: "M10 17l4.5 4.5L23 12.5",
  warn: "M16 9v9M16 22.5v.5",
  bad: "M11.5 11.5l9 9M20.5 11.5l-9 9",
} as const;

export function Mark({ tone }: { tone: keyof typeof SHAPES }) {
  return (
    <svg class={`mark ${tone}`} viewBox="0 0 32 32" aria-hidden="true">
      <circle cx="16" cy="16" r="16" />
      <path d={SHAPES[tone]} />
    </svg>
  );
}
