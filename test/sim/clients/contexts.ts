import type { Operation } from "../../../src/test-bench/checker/history.ts";
import type { SeededRng } from "../../../src/simulation/adapters/seeded-rng.ts";
import type { SiblingsScenario } from "../scenario/scenario.ts";

/** Where a client takes the context of a write from. */
export type ContextChoice = "fresh" | "blind" | "stale" | "foreign" | "last";

/** The contexts that one client has been given. */
export class Contexts {
  readonly #rng: SeededRng;
  readonly #byKey = new Map<string, string[]>();
  readonly #written = new Map<string, string>();

  constructor(rng: SeededRng) {
    this.#rng = rng;
  }

  note({ key, kind, causality }: Operation): void {
    const context = causality?.context;
    if (context === undefined) return;
    if (kind !== "get") this.#written.set(key, context);
    const known = this.#byKey.get(key);
    if (known === undefined) this.#byKey.set(key, [context]);
    else if (known.at(-1) !== context) known.push(context);
  }

  choose({ freshShare, blindShare, staleShare, foreignShare }: SiblingsScenario): ContextChoice {
    let at = this.#rng.fraction();
    if ((at -= foreignShare) < 0) return "foreign";
    if ((at -= staleShare) < 0) return "stale";
    if ((at -= blindShare) < 0) return "blind";
    return at < freshShare ? "fresh" : "last";
  }

  last(key: string): string | undefined {
    return this.#byKey.get(key)?.at(-1);
  }

  ofLastWrite(key: string): string | undefined {
    return this.#written.get(key);
  }

  any(key: string): string | undefined {
    const known = this.#byKey.get(key) ?? [];
    return known[this.#rng.below(Math.max(1, known.length))];
  }

  ofOther(key: string): string | undefined {
    const other = [...this.#byKey].find(([known]) => known !== key);
    return other?.[1].at(-1);
  }
}
