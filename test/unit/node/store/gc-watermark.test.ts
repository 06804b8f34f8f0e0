import { describe, expect, test } from "vitest";
import { timestampOfMs } from "../../../../src/core/hlc.ts";
import { isCollectable } from "../../../../src/core/version/gc-eligibility.ts";
import { addressOf, APPLIED, refused, ReplicaBench, writeOf } from "../support.ts";

/** A replica that has had everything up to 10 ms, and takes no writes from before 20 ms. */
async function raised(): Promise<ReplicaBench> {
  const bench = await ReplicaBench.open();
  await bench.time.settled(
    bench.put(bench.store.floor.raise({ floor: timestampOfMs(10), fence: timestampOfMs(20) })),
  );
  return bench;
}

describe("a write of a client", () => {
  test("is refused up to the fence, which is what a learn round is told", async () => {
    const bench = await raised();
    const answers = [bench.write(writeOf("k", "v", 20)), bench.write(writeOf("l", "v", 21))];
    const learned = bench.queryTimestamp("k");
    await bench.settle();
    expect(answers).toEqual([refused("expired"), APPLIED]);
    expect(learned).toEqual([{ kind: "ok", value: timestampOfMs(20) }]);
  });

  test("changes nothing, and is no news, where something newer is stored", async () => {
    const bench = await raised();
    bench.write(writeOf("k", "newer", 25));
    await bench.settle();
    const answers = bench.write(writeOf("k", "v", 15));
    await bench.settle();
    expect([answers, bench.stored("k")]).toEqual([APPLIED, "newer"]);
  });

  test("is no copy: what another replica holds is taken, however old", async () => {
    const bench = await raised();
    bench.write(writeOf("k", "v", 5), { purpose: "repair" });
    await bench.settle();
    expect(bench.stored("k")).toBe("v");
  });

  test("and after a restart", async () => {
    const { disk } = await raised();
    disk.losePower();
    const bench = await ReplicaBench.open({}, disk);
    expect([bench.store.floor.fence, bench.store.floor.floor]).toEqual([
      timestampOfMs(20),
      timestampOfMs(10),
    ]);
  });
});

describe("what may be forgotten", () => {
  const clusterWatermark = timestampOfMs(10);

  test("are deletes, not values, up to the horizon", () => {
    const forgettable = (value: string | undefined, at: number): boolean =>
      isCollectable(writeOf("k", value, at).record, clusterWatermark);
    expect([forgettable(undefined, 10), forgettable(undefined, 11)]).toEqual([true, false]);
    expect(forgettable("v", 5)).toBe(false);
  });

  test("is judged again when its turn comes", async () => {
    const bench = await ReplicaBench.open();
    bench.write(writeOf("k", undefined, 5));
    bench.write(writeOf("l", undefined, 5));
    await bench.settle();
    bench.write(writeOf("l", "new", 15));
    for (const key of ["k", "l"]) {
      void bench.store.commits.maintain({
        kind: "purge",
        key: addressOf(key),
        canPurge: (record) => isCollectable(record, clusterWatermark),
      });
    }
    await bench.settle();
    expect(bench.disk.get(addressOf("k"))).toBeUndefined();
    expect(bench.stored("l")).toBe("new");
  });
});
