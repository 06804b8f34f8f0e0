/**
 * Loaded into a node before its own code. The node's wall clock is off by the milliseconds in the file that
 * QUORATE_TEST_CLOCK names, and jumps when they change. Its monotonic clock and its timers stay right.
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
  // A run takes the fault for ended as soon as the file is written.
  if (offsetMs !== 0) look();
  return now() + offsetMs;
};
