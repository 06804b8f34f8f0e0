const WIDTH = 60;
const HEIGHT = 20;
/** The number of samples that a node keeps. It has fewer shortly after a start. */
const VALUES_MAX = 30;

/** The trend of the last few minutes. The caller shows the latest value as text. */
export function Sparkline({ values }: { values: readonly number[] }) {
  const most = Math.max(...values, 1);
  const step = WIDTH / (VALUES_MAX - 1);
  const points = values.map((value, at) => {
    const y = HEIGHT - 1 - ((HEIGHT - 2) * value) / most;
    return `${(WIDTH - (values.length - 1 - at) * step).toFixed(1)},${y.toFixed(1)}`;
  });
  return (
    <svg
      class="sparkline"
      viewBox={`0 0 ${WIDTH} ${HEIGHT}`}
      aria-hidden="true"
      preserveAspectRatio="none"
    >
      <polyline points={points.join(" ")} />
    </svg>
  );
}
