import { describe, expect, test } from "vitest";
import {
  hostNameOf,
  isPublicName,
  parseHostNames,
  parseOrigins,
  relationOf,
} from "../../../../src/core/access/origins.ts";
import { outcomeOf } from "../support/outcome.ts";

const REFUSED = { error: "option-invalid" };

describe("--cors-origins", () => {
  test("accepts a list of origins in the form that a browser sends", () => {
    const text = "https://app.example.com, http://localhost:3000,http://[::1]:8080";
    expect(parseOrigins(text)).toEqual(text.split(/, ?/));
  });

  test.each([
    "",
    "*",
    "null",
    "app.example.com",
    "https://app.example.com/",
    "https://APP.example.com",
    "https://app.example.com:443",
    "https://*.example.com",
    "file:///x",
    "https://a.example,",
  ])("'%s' is refused", (text) => {
    expect(outcomeOf(() => parseOrigins(text))).toEqual(REFUSED);
  });
});

describe("--public-names", () => {
  test("accepts host names without ports and lower-cases them", () => {
    expect(parseHostNames("KV.example.com, kv.example.org")).toEqual([
      "kv.example.com",
      "kv.example.org",
    ]);
  });

  test.each(["", "http://kv.example.com", "kv.example.com:7080", "a b", "kv.example.com/"])(
    "'%s' is refused",
    (text) => {
      expect(outcomeOf(() => parseHostNames(text))).toEqual(REFUSED);
    },
  );
});

test.each([
  ["evil.example.com:7080", true],
  ["EVIL.EXAMPLE.COM.", true],
  ["7f000001.rebind.network", true],
  ["localhost:7080", false],
  ["kv1:7080", false],
  ["kv1", false],
  ["127.0.0.1:7080", false],
  ["[::1]:7080", false],
  ["10.0.0.1", false],
  ["quorate-0.quorate-peers.default.svc.cluster.local:7080", false],
  ["quorate.default.svc", false],
  ["db1.lan", false],
  ["macbook.local", false],
])("%s is a public DNS name: %s", (host, isPublic) => {
  expect(isPublicName(hostNameOf(host) ?? "")).toBe(isPublic);
});

test.each([
  ["http://kv1:7080", "kv1:7080", "same"],
  ["http://kv1", "kv1", "same"],
  ["http://kv1", "kv1:80", "same"],
  ["https://kv1", "kv1", "same"],
  ["https://kv1", "kv1:443", "same"],
  ["http://KV1:7080", "kv1:7080", "same"],
  ["http://kv1:3000", "kv1:7080", "other"],
  ["http://kv1", "kv1:7080", "other"],
  // A proxy may have stripped the port from the Host header.
  ["http://kv1:8080", "kv1", "unknown"],
  ["http://127.0.0.1.example", "127.0.0.1", "other"],
  ["null", "kv1", "other"],
  ["http://kv1", "", "other"],
] as const)(
  "the same-origin check of Origin '%s' against Host '%s' returns '%s'",
  (origin, host, relation) => {
    expect(relationOf(origin, host)).toBe(relation);
  },
);
