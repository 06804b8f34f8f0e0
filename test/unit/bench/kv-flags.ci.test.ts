import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { KV_FLAGS } from "../../../bench/contenders/quorate.ts";

test("benchmarks start Node.js with the same flags as the kv script", () => {
  const kv = readFileSync(join(import.meta.dirname, "../../../kv"), "utf8");
  expect(kv).toContain(`exec node ${KV_FLAGS.join(" ")} "$main" "$@"`);
});
