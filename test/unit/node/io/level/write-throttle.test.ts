// Writes slow down as compaction falls behind: to 32 KiB/ms at 8 tables in level 0, and by half for each further table,
// up to 200 ms per write. At 12 tables LevelDB itself stalls.
import { expect, test } from "vitest";
import { WriteThrottle } from "../../../../../src/node/io/level/write-throttle.ts";
import { sleep } from "../../../../../src/ports/clock.ts";
import { VirtualTime } from "../../../../../src/simulation/adapters/virtual-clock.ts";
import { drain } from "../../../../support/virtual/virtual-cluster.ts";

// `stallMs` is the time reported as stalled: the added delay, or the whole write if LevelDB itself stalls.
test.each([
  { tables: 7, writeMs: 2, totalMs: 2, stallMs: 0 },
  { tables: 8, writeMs: 2, totalMs: 32, stallMs: 30 },
  { tables: 8, writeMs: 50, totalMs: 50, stallMs: 0 },
  { tables: 10, writeMs: 2, totalMs: 128, stallMs: 126 },
  { tables: 11, writeMs: 2, totalMs: 200, stallMs: 198 },
  { tables: 12, writeMs: 900, totalMs: 900, stallMs: 900 },
])(
  "with $tables SSTables in level 0, a 1 MiB write takes $totalMs ms with throttling and $writeMs ms without",
  async ({ tables, writeMs, totalMs, stallMs }) => {
    const time = new VirtualTime({ drain });
    const clock = time.clock();
    let [current, stalled] = [tables, 0];
    const throttle = new WriteThrottle({
      clock,
      level0Tables: () => current,
      onStall: (ms) => (stalled += ms),
    });
    const startedAt = time.now();
    await time.settled(throttle.run(1024 * 1024, () => sleep(clock, writeMs)));
    // The throttle ends as soon as compaction has caught up.
    current = 0;
    await time.settled(throttle.run(100_000, () => Promise.resolve()));
    expect([time.now() - startedAt, stalled]).toEqual([totalMs, stallMs]);
  },
);
