import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  attemptOf,
  checkKvHeaders,
  contentHeaderOf,
  requestIdOf,
  writeIdOf,
} from "../../../../../src/node/http/request/headers.ts";
import { parseQuery } from "../../../../../src/node/http/request/parameters.ts";
import { forAll } from "../../../core/support/for-all.ts";
import { outcomeOf, thrownBy } from "../../../core/support/outcome.ts";
import { requestWith } from "../request-with.ts";

const DEFAULTS = {
  r: undefined,
  w: undefined,
  timeoutMs: undefined,
  durability: undefined,
  ttlSeconds: undefined,
  version: undefined,
  wait: false,
  lease: false,
  values: false,
  metadata: false,
  count: false,
  reverse: false,
  removesTtl: false,
  dead: false,
  acceptDataLoss: false,
};
const REFUSED = { name: "KvError", code: "parameter-invalid" };

const WELL_FORMED: Readonly<Record<string, RegExp>> = {
  r: /^(one|quorum|all|[1-9][0-9]{0,2})$/,
  w: /^(one|quorum|all|[1-9][0-9]{0,2})$/,
  timeout: /^[1-9][0-9]{0,8}$/,
  durability: /^(sync|async)$/,
  ttl: /^[1-9][0-9]{0,8}$/,
  version: /^[0-9a-f]{24}-[0-9a-z]{1,11}$/,
  wait: /^$/,
};
const ALLOWED_PARAMETERS = {
  get: ["r", "timeout", "version", "wait"],
  put: ["w", "timeout", "durability", "ttl", "wait"],
  delete: ["w", "timeout", "durability"],
} as const;

describe("the query string", () => {
  // `lease` is a boolean, and needs a ttl.
  test.each(["lease", "lease=10&ttl=10"])(
    "rejects the invalid lease request ?%s, and the error shows a valid one",
    (query) => {
      expect(() => parseQuery(query, "put")).toThrow("?lease&ttl=10");
    },
  );

  test.each(["get", "put", "delete"] as const)("may be empty on a %s", (kind) => {
    expect(parseQuery("", kind)).toEqual(DEFAULTS);
  });

  test("accepts r and timeout on a read; w, timeout and durability on a write; and ttl on a put", () => {
    expect(parseQuery("r=2&timeout=500", "get")).toEqual({ ...DEFAULTS, r: 2, timeoutMs: 500 });
    expect(parseQuery("durability=async&w=all&timeout=1", "delete")).toEqual({
      ...DEFAULTS,
      w: "all",
      timeoutMs: 1,
      durability: "async",
    });
    expect(parseQuery("ttl=60", "put")).toEqual({ ...DEFAULTS, ttlSeconds: 60 });
  });

  test.each([
    ["get", "w=1", "takes r, timeout, version"],
    ["get", "durability=sync", "takes r, timeout, version"],
    ["put", "r=1", "takes w, timeout, durability, ttl"],
    ["put", "sloppy", "takes w, timeout, durability, ttl"],
    ["delete", "ttl=1", "takes w, timeout, durability"],
    ["get", "R=1", "takes r, timeout, version"],
    ["get", "%72=1", "takes r, timeout, version"],
    ["get", "__proto__=1", "takes r, timeout, version"],
    ["get", "?r=1", "takes r, timeout, version"],
    ["get", "r=1;timeout=5", "takes r, timeout, version"],
    ["get", "r=1,2", "r must be"],
    ["get", "r==1", "takes r, timeout, version"],
    ["get", "=1", "takes r, timeout, version"],
  ] as const)("on a %s, rejects '%s' and says what is valid", (kind, query, detail) => {
    const error = thrownBy(() => parseQuery(query, kind));
    expect(error).toMatchObject(REFUSED);
    expect(String(error)).toContain(detail);
  });

  test.each([
    ["get", "r=1&r=1", "'r' is given twice"],
    ["delete", "timeout=5&w=1&timeout=6", "'timeout' is given twice"],
  ] as const)("on a %s, rejects the duplicate parameter in '%s'", (kind, query, detail) => {
    expect(String(thrownBy(() => parseQuery(query, kind)))).toContain(detail);
  });

  test.each([
    [
      "r",
      ["one", "quorum", "all", "1", "999"],
      ["", "0", "-1", "1000", "01", "1.0", "1e0", " 1", "One", "%31", "majority"],
    ],
    [
      "timeout",
      ["1", "2000", "999999999"],
      ["", "0", "-5", "1.5", "1e3", "1000000000", "5ms", "005", "Infinity"],
    ],
    ["durability", ["sync", "async"], ["", "Sync", "fsync", "none", "1"]],
    [
      "ttl",
      ["1", "0.001", "1.5", "86400", "316224000"],
      ["", "0", "-1", "0.0009", ".5", "1.", "60s", "316224001", "1e3"],
    ],
  ] as const)("parameter '%s' accepts the values %j and rejects %j", (name, accepted, refused) => {
    const kind = name === "r" ? "get" : "put";
    for (const text of accepted) {
      const value = /^[\d.]+$/.test(text) ? Number(text) : text;
      expect(Object.values(parseQuery(`${name}=${text}`, kind))).toContain(value);
    }
    for (const text of refused) {
      const error = thrownBy(() => parseQuery(`${name}=${text}`, kind));
      expect(error).toMatchObject(REFUSED);
      expect(String(error)).toContain(name);
    }
  });

  test("is accepted if and only if every parameter is known, well-formed and unique", async () => {
    const pair = fc
      .tuple(
        fc.constantFrom("r", "w", "timeout", "durability", "ttl", "x", ""),
        fc.constantFrom("=1", "=0", "=all", "=sync", "=async", "=2000", "=", "", "=1=1"),
      )
      .map(([name, value]) => name + value);
    const query = fc.array(pair, { minLength: 1, maxLength: 3 });
    await forAll(
      [query, fc.constantFrom("get" as const, "put" as const, "delete" as const)],
      (parts, kind) => {
        const pairs = parts.filter((part) => part !== "");
        const known: readonly string[] = ALLOWED_PARAMETERS[kind];
        const names = pairs.map((it) => it.split("=")[0] ?? "");
        const isValid =
          new Set(names).size === names.length &&
          pairs.every((it, i) => {
            const name = names[i] ?? "";
            const form = WELL_FORMED[name];
            return (
              known.includes(name) && it.includes("=") && form?.test(it.slice(name.length + 1))
            );
          });
        const outcome = outcomeOf(() => parseQuery(parts.join("&"), kind));
        const refused = "error" in outcome ? outcome.error : undefined;
        expect(refused).toBe(isValid ? undefined : "parameter-invalid");
      },
      1_000,
    );
  });
});

const HEADER_REFUSED = { name: "KvError", code: "header-invalid" };

describe("KV headers", () => {
  const NAMES = ["KV-Request-Id", "KV-Session", "KV-Write-Id", "kv-attempt", "KV-Context"];
  test.each([...NAMES, "KVX-Thing", "X-KV-Thing", "Accept"])(
    "%s is accepted by default, so that a client can send it with every request",
    (name) => {
      expect(() => checkKvHeaders(requestWith({ Host: "h", [name]: "1" }))).not.toThrow();
    },
  );

  test.each([
    ["any", "Kv-X"],
    ["batch", "KV-Session"],
    ["batch", "KV-Context"],
    ["batch", "kv-after"],
  ] as const)("a request of kind '%s' rejects %s and names it in the error", (kind, name) => {
    const request = requestWith({ Host: "h", [name]: "1" });
    const error = thrownBy(() => checkKvHeaders(request, kind));
    expect(error).toMatchObject(HEADER_REFUSED);
    expect(String(error)).toContain(`'${name}'`);
  });

  test("KV-Attempt defaults to 1 and must be an integer from 1 to 1,000", () => {
    expect(attemptOf(requestWith({}))).toBe(1);
    for (const attempt of [1, 2, 1_000]) {
      expect(attemptOf(requestWith({ "KV-Attempt": String(attempt) }))).toBe(attempt);
    }
    for (const text of ["", "0", "-1", "1.5", "01", "1e2", "1001", "2, 2", " 2"]) {
      expect(thrownBy(() => attemptOf(requestWith({ "KV-Attempt": text })))).toMatchObject(
        HEADER_REFUSED,
      );
    }
  });

  test("KV-Write-Id must be a single id of 1 to 64 valid characters", () => {
    expect(writeIdOf(requestWith({}))).toBeUndefined();
    expect(writeIdOf(requestWith({ "KV-Write-Id": "w".repeat(64) }))).toBe("w".repeat(64));
    for (const text of ["", "w".repeat(65), "a b", "a, a", "é"]) {
      expect(thrownBy(() => writeIdOf(requestWith({ "KV-Write-Id": text })))).toMatchObject(
        HEADER_REFUSED,
      );
    }
  });

  test("a KV-Request-Id that is unsafe to log is ignored", () => {
    expect(requestIdOf(requestWith({ "KV-Request-Id": "a.b:c_d-1" }))).toBe("a.b:c_d-1");
    for (const text of ["", "a b", "a".repeat(65), "a\n"]) {
      expect(requestIdOf(requestWith({ "KV-Request-Id": text }))).toBeUndefined();
    }
    expect(requestIdOf(requestWith({}))).toBeUndefined();
  });
});

describe("content headers", () => {
  test.each(["content-type", "content-encoding"] as const)(
    "%s of up to 255 printable ASCII characters is stored as it is",
    (name) => {
      expect(contentHeaderOf(requestWith({}), name)).toBeUndefined();
      for (const text of ["", "text/plain; charset=utf-8", "t".repeat(255)]) {
        expect(contentHeaderOf(requestWith({ [name]: text }), name)).toBe(text);
      }
      for (const text of ["t".repeat(256), "té", "a\tb", "a\x7f", "a\n"]) {
        expect(thrownBy(() => contentHeaderOf(requestWith({ [name]: text }), name))).toMatchObject(
          HEADER_REFUSED,
        );
      }
    },
  );
});

test.for([
  ["values", "list", ""],
  ["metadata", "list", ""],
  ["reverse", "list", ""],
  ["wait", "get", ""],
  ["lease", "put", "&ttl=5"],
] as const)("the boolean parameter %s accepts true and false", ([name, kind, rest]) => {
  const parsed = (value: string): boolean => parseQuery(name + value + rest, kind)[name];
  expect(["", "=", "=true", "=True"].map(parsed)).toEqual([true, true, true, true]);
  expect(["=false", "=False"].map(parsed)).toEqual([false, false]);
  expect(() => parsed("=1")).toThrow(`${name} must be true or false`);
});

test("?explain=true requests the full explanation", () => {
  expect(parseQuery("explain=true", "explain").explain).toBe("all");
});

test("?acceptDataLoss= is rejected: an empty value does not count as true", () => {
  expect(() => parseQuery("acceptDataLoss=", "removal")).toThrow("true or false");
});

test("?wait&lease=false is rejected on a PUT, because waiting implies a lease", () => {
  expect(() => parseQuery("wait&lease=false&ttl=5", "put")).toThrow("wait implies a lease");
});

test.each(["&r=2&timeout=9", "r=2&timeout=9&", "r=2&&timeout=9"])(
  "the empty part of the query %s is skipped",
  (query) => {
    expect(parseQuery(query, "get")).toMatchObject({ r: 2, timeoutMs: 9 });
  },
);

test("expiresBy may have passed, but may not be in seconds", () => {
  expect(parseQuery("ttl=60&expiresBy=1000000000000", "put").expiresBy).toBe(1e12);
  for (const wrong of [-1, 0, 3_600, 1_800_000_000, 99_999_999_999])
    expect(() => parseQuery(`ttl=60&expiresBy=${wrong}`, "put")).toThrow("time in milliseconds");
});
