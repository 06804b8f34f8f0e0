/** `npm run bench -- mirror`: the cost and speed of a mirror between two clusters. Exits with 1 if a target is missed. */
import { parseArgs } from "node:util";
import { oneOf } from "../../src/core/config/option-values.ts";
import { exitOnSignals } from "../../test/support/processes/leftovers.ts";
import { ROUND_TRIP_MS } from "../../test/support/processes/site-relay.ts";
import { machineText, thisMachine } from "../machine.ts";
import { atLeastOne, positive } from "../options.ts";
import { measureCopy } from "./copy.ts";
import { measureLag } from "./lag.ts";
import { measureLatency } from "./latency.ts";
import type { Settings } from "./setup.ts";

const PARTS = { latency: measureLatency, lag: measureLag, copy: measureCopy };

const { values } = parseArgs({
  options: {
    only: { type: "string", default: "latency,lag,copy" },
    mode: { type: "string", default: "lww" },
    "value-bytes": { type: "string", default: "100" },
    rate: { type: "string", default: "200" },
    rounds: { type: "string", default: "7" },
    seconds: { type: "string", default: "20" },
    load: { type: "string", default: "single" },
    keys: { type: "string", default: "500000" },
  },
});
const parts = values.only.split(",").map(oneOf("latency", "lag", "copy"));
const settings: Settings = {
  mode: oneOf("lww", "strong")(values.mode),
  valueBytes: atLeastOne("value-bytes", values["value-bytes"]),
  rate: atLeastOne("rate", values.rate),
  rounds: atLeastOne("rounds", values.rounds),
  seconds: positive("seconds", values.seconds),
  isBatched: oneOf("single", "batched")(values.load) === "batched",
  keys: atLeastOne("keys", values.keys),
};

exitOnSignals();
console.log(machineText(thisMachine()));
console.log(
  `2 sites of 3 nodes, round trip ${ROUND_TRIP_MS} ms, ${settings.mode}, values of ${settings.valueBytes} bytes`,
);
for (const part of parts) {
  console.log(`\n${part}`);
  const isMet = await PARTS[part](settings);
  console.log(isMet ? "  target met" : "  TARGET MISSED");
  if (!isMet) process.exitCode = 1;
}
