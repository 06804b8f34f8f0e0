// Sets and counts on simulated clusters. The files of both tiers run these.
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { KvClient } from "../../../../src/client/client.ts";
import { runSchedule, schedules, simulate } from "../../../../src/testing/testing.ts";

const ITEMS = ["apples", "pears"] as const;
/** The nth addition of an item adds 4^n units, so a count shows which additions are in it, and how often. */
const TAGS_MAX = 19;
/** More than a state lists. */
const BURST = 34;
const COLLECTION_MS = 3 * 3_600_000;

const operations = fc.record({
  kind: fc.constantFrom("add", "add", "add", "add", "remove", "remove", "burst"),
  item: fc.constantFrom(...ITEMS),
  /** Indexes of nodes. A removal reads through one, and is made through the other. */
  via: fc.tuple(fc.nat(2), fc.nat(2)),
});

/** The model: each addition has a unique tag, and a removal takes those that its caller has read. */
class Tags {
  readonly #attempted = new Set<string>();
  readonly #added = new Set<string>();
  readonly #mayBeRemoved = new Set<string>();
  readonly #removed = new Set<string>();

  async add(tag: string, call: () => Promise<unknown>): Promise<void> {
    this.#attempted.add(tag);
    await call();
    this.#added.add(tag);
  }

  async remove(tags: readonly string[], call: () => Promise<unknown>): Promise<void> {
    for (const tag of tags) this.#mayBeRemoved.add(tag);
    await call();
    for (const tag of tags) this.#removed.add(tag);
  }

  check(tags: readonly string[]): void {
    const found = new Set(tags);
    assert.equal(found.size, tags.length, `counted twice: ${tags.join()}`);
    assert.deepEqual([...this.#added.difference(this.#mayBeRemoved).difference(found)], [], "lost");
    assert.deepEqual([...found.intersection(this.#removed)], [], "came back");
    assert.deepEqual([...found.difference(this.#attempted)], [], "never added");
  }
}

function tagsIn(counts: ReadonlyMap<string, number>, item: string): string[] {
  const digits = Array.from((counts.get(item) ?? 0).toString(4), Number).toReversed();
  return digits.flatMap((times, n) => Array.from({ length: times }, () => `${item}/${n}`));
}

/** After any faults, all nodes return the same set and counts, which the model allows, also after collection. */
export function agreesWithModel(quorum: 1 | 2) {
  const buckets = { carts: { mode: "siblings", r: quorum, w: quorum } } as const;
  return fc.asyncProperty(schedules(fc, { operations }), (schedule) =>
    simulate({ seed: schedule.seed, buckets }, async (cluster) => {
      const clients = cluster.endpoints.map((url) => new KvClient({ endpoints: [url] }));
      const at = (index: number): KvClient => clients[index] as KvClient;
      const [inCounts, inSet] = [new Tags(), new Tags()];
      const next = { apples: 0, pears: 0 };
      let bursts = 0;
      await runSchedule(cluster, schedule, async ({ kind, item, via: [first, second] }) => {
        const [counts, sets] = [at(second).counts("carts"), at(second).sets("carts")];
        if (kind === "remove") {
          const cart = await at(first).counts("carts").get("cart");
          await inCounts.remove(tagsIn(cart, item), () =>
            counts.remove("cart", item, { seen: cart }),
          );
          const seen = await at(first).sets("carts").get("set");
          const tags = [...seen].filter((tag) => tag.startsWith(item));
          await inSet.remove(tags, () => sets.remove("set", tags, { seen }));
        } else if (kind === "burst") {
          if (bursts++ > 0) return;
          for (let i = 0; i < BURST; i++) await counts.add("cart", "filler");
        } else if (next[item] < TAGS_MAX) {
          const n = next[item]++;
          const [tag, options] = [`${item}/${n}`, { writeId: `${item}-${n}` }];
          // The application's own retry goes to another node, which may be on the other side of a partition. The set
          // and the counts recognise it only among their latest changes, so a burst ends it.
          const retry = (error: unknown) =>
            bursts > 0
              ? Promise.reject(error)
              : at(first)
                  .counts("carts")
                  .add("cart", { [item]: 4 ** n }, options);
          await inCounts.add(tag, () =>
            counts.add("cart", { [item]: 4 ** n }, options).catch(retry),
          );
          await inSet.add(tag, () => sets.add("set", tag));
        }
      });
      const readAll = async () => {
        await cluster.converge();
        const [first, ...others] = await Promise.all(
          clients.map(async (kv) => ({
            cart: await kv.counts("carts").get("cart"),
            set: await kv.sets("carts").get("set"),
          })),
        );
        assert.ok(first);
        for (const other of others) assert.deepEqual(other, first);
        return first;
      };
      const healed = await readAll();
      inCounts.check(ITEMS.flatMap((item) => tagsIn(healed.cart, item)));
      inSet.check([...healed.set]);
      await cluster.advanceTime(COLLECTION_MS);
      await at(0).counts("carts").remove("cart", "nothing");
      await at(1).sets("carts").remove("set", "nothing");
      assert.deepEqual(await readAll(), healed);
    }),
  );
}

export interface Churn {
  /** Each makes ten changes. */
  readonly clients: number;
  readonly restarts: number;
  /** Whether a removed item is replaced by one with a new name. */
  readonly newNames: boolean;
}

/** Changes a cart of ten items, five clients at a time. @returns the largest size of its value, in bytes */
export function largestCart({ clients, restarts, newNames }: Churn): Promise<number> {
  return simulate({ seed: 1, buckets: { carts: { mode: "siblings" } } }, async (cluster) => {
    const names = Array.from({ length: 10 }, (_, slot) => `product-${slot}`);
    const visit = async (): Promise<void> => {
      await using kv = new KvClient({ endpoints: cluster.endpoints });
      const carts = kv.counts("carts");
      for (let change = 0; change < 10; change++) {
        const slot = Math.floor(Math.random() * names.length);
        const item = names[slot] ?? "";
        if (Math.random() < 0.7) await carts.add("ada", item);
        else if (Math.random() < 0.5) await carts.remove("ada", { [item]: 1 });
        else {
          if (newNames) names[slot] = `product-${Math.floor(Math.random() * 1e6)}`;
          await carts.remove("ada", item);
        }
      }
    };
    const carts = cluster.client.counts("carts");
    const rounds = clients / 5;
    let [largest, restarted] = [0, 0];
    for (let round = 1; round <= rounds; round++) {
      await Promise.all(Array.from({ length: 5 }, visit));
      // A concurrent addition keeps an item that was replaced.
      const replaced = [...(await carts.get("ada")).keys()].filter((item) => !names.includes(item));
      await carts.remove("ada", replaced);
      const stored = await cluster.client.get("ada", { bucket: "carts" });
      assert.equal(stored.kind, "value");
      largest = Math.max(largest, stored.value.length);
      if (restarted < (restarts * round) / rounds) {
        const node = `n${1 + (restarted++ % 3)}`;
        await cluster.stopNode(node);
        await cluster.startNode(node);
      }
    }
    return largest;
  });
}
