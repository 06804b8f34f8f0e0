import { expect, test } from "vitest";
import type { StoredUsers } from "../../../../../src/core/access/stored-users.ts";
import { parseUser } from "../../../../../src/core/access/users.ts";
import { KvError } from "../../../../../src/core/errors.ts";
import { changedConfig, type ConfigChange } from "../../../../../src/core/layout/config-change.ts";
import { UserEdits } from "../../../../../src/node/http/access/user-edits.ts";
import { systemClock } from "../../../../../src/node/io/system-clock.ts";
import { RecordingTelemetry } from "../../../../../src/simulation/adapters/recording-telemetry.ts";
import { INITIAL_CONFIG } from "../api.ts";

/** A node whose first `conflicts` changes lose against those of another. */
function editsAt(conflicts = 0) {
  let config = INITIAL_CONFIG;
  const current = (): StoredUsers => config.access ?? { revision: 0, users: new Map() };
  const change = async (requested: ConfigChange) => {
    await Promise.resolve();
    if (conflicts-- > 0) throw new KvError("users-changed", "another node was first");
    return (config = changedConfig(config, requested));
  };
  const node = { change, clock: systemClock };
  const edits = new UserEdits({ node, current, telemetry: new RecordingTelemetry() });
  const add = (name: string, revision = 0, check = (): void => {}) =>
    edits.apply({ name, user: parseUser(name, { role: "reader" }), revision, check });
  return { add, current, edits };
}

test("edits that wait together become one change, which is repeated if it loses, and one refusal spares the others", async () => {
  const { add, current } = editsAt(1);
  const refuse = (): never => {
    throw new KvError("users-refused", "no");
  };
  const ends = await Promise.allSettled([add("a"), add("b", 0, refuse), add("c")]);
  expect(ends.map(({ status }) => status)).toEqual(["fulfilled", "rejected", "fulfilled"]);
  expect([current().revision, [...current().users.keys()]]).toEqual([1, ["a", "c"]]);
});

test("a node that has skipped a revision refuses the edits that were read before it", async () => {
  const { add, edits } = editsAt();
  for (const name of ["a", "b", "c"]) await add(name);
  edits.record(1, ["a"]);
  edits.record(3, ["b", "c"]);
  await expect(add("d", 1)).rejects.toMatchObject({ code: "users-changed" });
  await expect(add("d", 9)).rejects.toMatchObject({ code: "users-changed" });
  expect((await add("d", 3)).access?.revision).toBe(4);
});

test("at most 1,024 edits wait", async () => {
  const { add } = editsAt();
  const ends = await Promise.allSettled(Array.from({ length: 1_026 }, () => add("a")));
  expect(ends.filter(({ status }) => status === "rejected")).toMatchObject([
    { reason: { code: "overloaded" } },
  ]);
});
