/**
 * Preloaded into a node. Offsets its wall clock by the milliseconds in the file that
 * QUORATE_TEST_CLOCK names, so the clock jumps when the file changes. The monotonic clock and
 * timers are unaffected.
 */
import { readFileSync } from "node:fs";
import process from "node:process";

const LOOK_MS = 20;

const file = process.env["QUORATE_TEST_CLOCK"];
const now = Date.now;
let offsetMs = 0;

function look() {
  const text = readFileSync(file, "utf8");
  if (text !== "") offsetMs = Number(text);
}

look();
setInterval(look, LOOK_MS).unref();
Date.now = () => {
  // A run considers the fault over as soon as the file is written.
  if (offsetMs !== 0) look();
  return now() + offsetMs;
};
