import { expect, test } from "vitest";
import type { ExportedUser } from "../../../src/client/calls/user-calls.ts";
import { addUser, type UserCalls } from "../../../src/client/user-admin.ts";
import { KvError, type Outcome } from "../../../src/core/errors.ts";

/** The first replacement gets `users-changed`. @returns also what was sent */
function conflicting(outcome: Outcome, isStored: boolean): UserCalls & { sent: ExportedUser[] } {
  const sent: ExportedUser[] = [];
  return {
    name: "acme",
    sent,
    read: async () => ({ revision: 1, user: (isStored && sent[0]?.user) || null }),
    replace: async (replacement) => {
      if (sent.push(replacement) === 1) throw new KvError("users-changed", "", { outcome });
      return { revision: 2, nodesWithFile: [] };
    },
  };
}

const SETTINGS = { grants: ["read:carts"] };

test("an add whose response was lost is not made again after another caller has removed the user", async () => {
  const calls = conflicting("unknown", false);
  await expect(addUser(calls, SETTINGS)).rejects.toMatchObject({ code: "change-unknown" });
  expect(calls.sent).toHaveLength(1);
});

test.each([
  ["not-applied", false],
  ["unknown", true],
] as const)(
  "an add succeeds after a conflict with the outcome %s (stored: %s)",
  async (outcome, isStored) => {
    expect((await addUser(conflicting(outcome, isStored), SETTINGS)).token).toBeDefined();
  },
);
