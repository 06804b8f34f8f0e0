import { describe, expect, test } from "vitest";
import { hasCode } from "../../../../src/core/errors.ts";
import type { BucketName } from "../../../../src/core/ids.ts";
import {
  ANYBODY,
  checkAllowed,
  markOf,
  parseUsers,
  ROLES,
  usersText,
} from "../../../../src/core/access/users.ts";
import type { Role, User } from "../../../../src/core/access/users.ts";

const HASH = "0f".repeat(32);

/** As the file has them. */
const text = (users: unknown): string => JSON.stringify({ users });

function allowed(user: User, role: Role, bucket?: string): boolean {
  try {
    checkAllowed(user, role, bucket as BucketName | undefined);
    return true;
  } catch (error) {
    if (!hasCode(error, "forbidden")) throw error;
    return false;
  }
}

describe("the file of users", () => {
  const about = {
    shop: { role: "writer", buckets: ["carts"], tokenSha256: HASH },
    "Ada Lovelace": { role: "operator" },
    prometheus: { role: "reader", buckets: [] },
  };

  test("is read as it is written", () => {
    const users = parseUsers(text(about));
    expect([...users.keys()]).toEqual(Object.keys(about));
    expect(parseUsers(usersText(users))).toEqual(users);
    expect(parseUsers(`\uFEFF${usersText(users)}`), "as some editors save it").toEqual(users);
    expect(JSON.parse(usersText(users))).toEqual({ users: about });
  });

  test("has the same mark in whatever order, and another for other users or secrets", () => {
    const mark = (users: object, secret = "s") => markOf(parseUsers(text(users)), secret);
    const two = (buckets: readonly string[]) => ({ a: { role: "reader", buckets }, b: about.shop });
    const { a, b } = two(["y", "x"]);
    // Nodes of other versions compare it with theirs.
    expect(mark(two(["x", "y"]))).toBe("e312f95bccd6");
    expect(mark({ b, a })).toBe(mark(two(["x", "y"])));
    const others = [mark(two(["x", "y"])), mark(two(["x"])), mark({ a }), mark({ a, b }, "t")];
    expect(new Set(others).size).toBe(4);
  });

  test.each([
    ["{", "the file is not JSON"],
    ["[]", "the file is not a JSON object"],
    ["{}", 'the file must have the form {"users": {…}}'],
    ['{"users": {}, "groups": {}}', 'the file must have the form {"users": {…}}'],
    [text([]), "users is not a JSON object"],
    [
      text({ "": { role: "reader" } }),
      "'' is not a user name: use 1 to 64 printable ASCII characters",
    ],
    [text({ a: "reader" }), "'a' is not a JSON object"],
    [text({ a: {} }), "the role of 'a' must be one of reader, writer, operator"],
    [text({ a: { role: "root" } }), "the role of 'a' must be one of reader, writer, operator"],
    [
      text({ a: { role: "reader", bucket: "b" } }),
      "'a' has the unknown field 'bucket'; valid fields are role, buckets",
    ],
    [
      text({ a: { role: "reader", buckets: "b" } }),
      "the buckets of 'a' must be a list of bucket names",
    ],
    [
      text({ a: { role: "reader", buckets: ["B"] } }),
      "the buckets of 'a' must be a list of bucket names",
    ],
    [text({ a: { role: "operator", buckets: ["b"] } }), "operators cannot be limited to buckets"],
    [
      text({ a: { role: "reader", tokenSha256: "token" } }),
      "must be 64 lower-case hexadecimal digits",
    ],
    [
      text({ a: { role: "reader", tokenSha256: HASH }, b: { role: "writer", tokenSha256: HASH } }),
      "'a' and 'b' have the same token",
    ],
  ])("%s is refused: %s", (content, why) => {
    expect(() => parseUsers(content)).toThrow(why);
  });
});

describe("a user may do", () => {
  const users = ROLES.map((role) => ({ ...ANYBODY, name: role, role }));

  test("what those of lesser roles may", () => {
    const table = users.map((user) => ROLES.map((role) => allowed(user, role, "carts")));
    expect(table).toEqual([
      [true, false, false],
      [true, true, false],
      [true, true, true],
    ]);
  });

  test("in the buckets that are granted, and where it is no matter of keys", () => {
    const buckets = new Set(["carts" as BucketName]);
    const writer: User = { ...ANYBODY, role: "writer", buckets };
    expect(allowed(writer, "writer", "carts")).toBe(true);
    expect(allowed(writer, "reader", "orders")).toBe(false);
    expect(allowed(writer, "reader")).toBe(true);
  });
});
