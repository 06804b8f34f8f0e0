import type { SeededRng } from "./seeded-rng.ts";

export function shuffled<T>(items: readonly T[], rng: SeededRng): readonly T[] {
  const mixed = [...items];
  for (let i = mixed.length - 1; i > 0; i--) {
    const j = rng.below(i + 1);
    [mixed[i], mixed[j]] = [mixed[j] as T, mixed[i] as T];
  }
  return mixed;
}
