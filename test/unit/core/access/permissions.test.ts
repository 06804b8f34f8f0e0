import { expect, test } from "vitest";
import { isAllowed, isMonitoringUser } from "../../../../src/core/access/permissions.ts";
import { parseUser, ROLES } from "../../../../src/core/access/users.ts";
import { utf8 } from "../../../../src/core/encoding/bytes.ts";
import { parseBucketName, parseKey, type Key } from "../../../../src/core/ids.ts";

const bucket = parseBucketName("carts");
const keyOf = (text: string): Key => parseKey(utf8(text));

test("a role has the permissions of every lower role", () => {
  const table = ROLES.map((own) =>
    ROLES.map((role) => isAllowed(parseUser("u", { role: own }), { role, bucket })),
  );
  // Rows are the user's role and columns the required role: reader, writer, operator.
  expect(table).toEqual([
    [true, false, false],
    [true, true, false],
    [true, true, true],
  ]);
});

test("a user limited to some buckets is denied others, but may make requests without a bucket", () => {
  const writer = parseUser("u", { role: "writer", buckets: ["carts"] });
  expect(isAllowed(writer, { role: "writer", bucket })).toBe(true);
  expect(isAllowed(writer, { role: "reader", bucket: parseBucketName("carts2") })).toBe(false);
  expect(isAllowed(writer, { role: "reader" })).toBe(true);
});

test("a user without grants is no monitoring user", () => {
  expect(isMonitoringUser(parseUser("u", { grants: [] }))).toBe(false);
  expect(isMonitoringUser(parseUser("u", { role: "reader", buckets: [] }))).toBe(true);
});

test("a range that holds keys is allowed exactly if each of them is", () => {
  const longer = (texts: readonly string[], letters: string): string[] =>
    texts.flatMap((text) => letters.split("").map((letter) => text + letter));
  const bounds = [...longer([""], "bcd"), ...longer(longer([""], "bcd"), "bcd")];
  // They lie below, between and above all bounds.
  const keys = [...bounds, ...longer(["", ...bounds], "ae")];
  for (const granted of ["c", "cc", "cd"]) {
    const user = parseUser("u", { grants: [`read:carts/${granted}`] });
    for (const prefix of ["", ...bounds]) {
      const ends = [undefined, ...bounds.filter((bound) => bound.startsWith(prefix))];
      for (const [start, end] of ends.flatMap((one) => ends.map((other) => [one, other]))) {
        const held = keys.filter(
          (key) => key.startsWith(prefix) && key >= (start ?? "") && key < (end ?? "z"),
        );
        if (held.length === 0) continue;
        const range = {
          prefix: utf8(prefix),
          start: start ? keyOf(start) : undefined,
          end: end ? keyOf(end) : undefined,
        };
        expect(
          isAllowed(user, { role: "reader", bucket, range }),
          `${granted} ${prefix} ${start} ${end}`,
        ).toBe(held.every((key) => key.startsWith(granted)));
      }
    }
  }
});
