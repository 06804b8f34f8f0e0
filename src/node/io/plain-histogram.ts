import {
  Histogram,
  type HistogramConfiguration,
  type MetricObjectWithValues,
  type MetricType,
  type MetricValueWithName,
} from "prom-client";

interface Series {
  /** The number of observations in each histogram bucket, with a last entry for those above all bounds. */
  readonly counts: ArrayLike<number>;
  observe(value: number): void;
  /** The counts, followed by the sum. */
  values(): readonly number[];
  /** Adds observations from elsewhere, in the form of `values`. */
  merge(values: readonly number[]): void;
}

/** prom-client's types ask for an enum here that the package does not have. */
const TYPE = "histogram" as unknown as MetricType;

/**
 * A histogram that counts in plain fields: an operation observes a dozen values, and each costs ten
 * times as much with prom-client's own histogram.
 */
export class PlainHistogram extends Histogram {
  readonly #spec: HistogramConfiguration<string>;
  readonly #bounds: readonly number[];
  readonly #series: { readonly labels: Record<string, string>; readonly bins: Bins }[] = [];

  constructor(spec: HistogramConfiguration<string>) {
    super(spec);
    this.#spec = spec;
    this.#bounds = spec.buckets ?? [];
  }

  series(values: readonly string[]): Series {
    const names = this.#spec.labelNames ?? [];
    const labels = Object.fromEntries(names.map((name, i) => [name, values[i] ?? ""]));
    const bins = new Bins(this.#bounds);
    this.#series.push({ labels, bins });
    return bins;
  }

  override async get(): Promise<MetricObjectWithValues<MetricValueWithName<string>>> {
    const { name, help } = this.#spec;
    const values = this.#series.flatMap(({ labels, bins }) => {
      let count = 0;
      const bounds = [...this.#bounds, "+Inf"].map((le, i) => {
        count += bins.counts[i] ?? 0;
        return { metricName: `${name}_bucket`, value: count, labels: { le, ...labels } };
      });
      return [
        ...bounds,
        { metricName: `${name}_sum`, value: bins.sum, labels },
        { metricName: `${name}_count`, value: count, labels },
      ];
    });
    return { name, help, type: TYPE, values, aggregator: "sum", collect: () => {} };
  }

  /** The registry calls this instead of `get` where it exists. */
  getForPromString(): Promise<MetricObjectWithValues<MetricValueWithName<string>>> {
    return this.get();
  }
}

/** The number of observations in each histogram bucket, with a last entry for those above all bounds. */
class Bins implements Series {
  readonly counts: Float64Array;
  sum = 0;
  readonly #bounds: readonly number[];

  constructor(bounds: readonly number[]) {
    this.#bounds = bounds;
    this.counts = new Float64Array(bounds.length + 1);
  }

  observe(value: number): void {
    const bounds = this.#bounds;
    let bin = 0;
    while (bin < bounds.length && value > (bounds[bin] ?? Infinity)) bin += 1;
    this.counts[bin] = (this.counts[bin] ?? 0) + 1;
    this.sum += value;
  }

  values(): readonly number[] {
    return [...this.counts, this.sum];
  }

  merge(values: readonly number[]): void {
    this.counts.set(this.counts.map((count, bin) => count + (values[bin] ?? 0)));
    this.sum += values[this.counts.length] ?? 0;
  }
}
