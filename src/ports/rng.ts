/** A node's only source of randomness: seeded in simulations, from the operating system in production. */
export interface Rng {
  /** `count` random bytes, owned by the caller. */
  bytes(count: number): Uint8Array;
  /** Uniform in [0, 1). */
  fraction(): number;
}
