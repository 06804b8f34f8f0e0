import { expect, test } from "vitest";
import { checkStorable } from "../../../../src/core/access/stored-users.ts";
import { parseUsersJson, type Users } from "../../../../src/core/access/users.ts";
import { parseBucketName } from "../../../../src/core/ids.ts";
import type { ClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import { changedConfig } from "../../../../src/core/layout/config-change.ts";
import { clusterConfigText, parseClusterConfig } from "../../../../src/core/layout/config-json.ts";
import { INITIAL_CONFIG } from "../../node/http/api.ts";

function finalAt(release: string): ClusterConfig {
  return { ...INITIAL_CONFIG, finalisation: { release, identity: "0".repeat(16) } };
}

/** An operator, and writers of these buckets. */
function usersOf(count: number, buckets = ["carts", "orders"]): Users {
  const entries = Array.from({ length: count }, (_, at) => [
    `service-${at}`,
    {
      ...(at === 0 ? { role: "operator" } : { role: "writer", buckets }),
      tokenSha256: String(at).padStart(64, "0"),
    },
  ]);
  return parseUsersJson(Object.fromEntries(entries));
}

function replaced(config: ClusterConfig, revision: number, count: number): ClusterConfig {
  return changedConfig(config, { kind: "users", revision, users: usersOf(count) });
}

test("a retry changes nothing, and a delayed change brings back no removed user", () => {
  const first = replaced(finalAt("0.9.0"), 0, 2);
  expect(replaced(first, 0, 2)).toBe(first);
  expect(() => replaced(replaced(first, 1, 1), 0, 2)).toThrow("at revision 2, not 0");
});

test("a removal that was sent before its bucket was granted is refused", () => {
  const name = parseBucketName("carts");
  const put = { kind: "put", name, properties: {}, expect: "any" } as const;
  const granted = replaced(changedConfig(finalAt("0.11.0"), put), 0, 13);
  const remove = { kind: "remove", name } as const;
  expect(() => changedConfig(granted, remove)).toThrow("'service-10' and 2 more in the cluster");
  expect(changedConfig(replaced(granted, 1, 1), remove).buckets.has(name)).toBe(false);
});

test("a cluster stores 10,000 users in 8 MiB, and the error names those limits", () => {
  const config = replaced(finalAt("0.13.0"), 0, 10_000);
  const text = clusterConfigText(config);
  expect(text.length).toBeLessThan(1_500_000);
  expect(parseClusterConfig(JSON.parse(text), config.layout)?.access?.users.size).toBe(10_000);
  checkStorable(usersOf(10_000), "any");
  const manyBuckets = Array.from({ length: 1_000 }, (_, at) => `${at}`.padStart(60, "b"));
  for (const users of [usersOf(10_001), usersOf(140, manyBuckets)])
    expect(() => checkStorable(users, "any")).toThrow("at most 10000 users in 8388608 bytes");
});

test("what 0.12.0 could not read or change waits for the finalisation", () => {
  const granted = parseUsersJson({ acme: { grants: ["write:carts/acme/"] } });
  for (const users of [granted, usersOf(1_001)]) {
    const change = { kind: "users", revision: 0, users } as const;
    expect(() => changedConfig(finalAt("0.12.0"), change)).toThrow("upgrade to 0.13.0 is final");
    const config = changedConfig(finalAt("0.13.0"), change);
    expect(
      parseClusterConfig(JSON.parse(clusterConfigText(config)), config.layout)?.access,
    ).toEqual(config.access);
  }
  expect(replaced(finalAt("0.12.0"), 0, 1_000).access?.users.size).toBe(1_000);
});
