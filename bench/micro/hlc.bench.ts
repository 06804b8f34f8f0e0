import { bench, describe } from "vitest";
import { Hlc, NO_TIMESTAMP, timestampAfter } from "../../src/core/hlc.ts";

describe("hybrid logical clock", () => {
  const still = new Hlc();
  bench("a timestamp while the wall clock stands still", () => {
    still.assign(1_700_000_000_000);
  });
  const running = new Hlc();
  let wallMs = 1_700_000_000_000;
  bench("a timestamp while it runs", () => {
    running.assign((wallMs += 1));
  });
  bench("a timestamp above what a timestamp query saw", () => {
    timestampAfter({ own: still.last, newest: NO_TIMESTAMP });
  });
});
