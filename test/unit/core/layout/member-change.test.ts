import { describe, expect, test } from "vitest";
import { parsePeers } from "../../../../src/core/config/config.ts";
import { parseBucketName, parseNodeId } from "../../../../src/core/ids.ts";
import { firstClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import type { ClusterConfig } from "../../../../src/core/layout/cluster-config.ts";
import {
  changedConfig,
  changeJson,
  parseChange,
} from "../../../../src/core/layout/config-change.ts";
import type { ConfigChange } from "../../../../src/core/layout/config-change.ts";
import { clusterConfigJson, parseClusterConfig } from "../../../../src/core/layout/config-json.ts";
import { MEMBERS_MAX } from "../../../../src/core/layout/member-change.ts";

const THREE = firstClusterConfig(parsePeers("n1=h1:1,n2=h2:2,n3=h3:3"));
const add = (peer: string): ConfigChange => {
  const [member] = parsePeers(peer);
  if (member === undefined) throw new Error("one peer");
  return { kind: "add-member", member };
};
const remove = (id: string): ConfigChange => ({ kind: "remove-member", id: parseNodeId(id) });
const advance = (document: ClusterConfig): ClusterConfig =>
  changedConfig(document, { kind: "advance", epoch: document.layout.epoch.number });
const stateOf = ({ layout }: ClusterConfig): readonly unknown[] => [
  layout.epoch.number,
  layout.transfer?.stage,
  layout.members.map(({ id }) => id).join(),
];
const refused = (why: string) =>
  expect.objectContaining({ code: "members-refused", message: expect.stringContaining(why) });

const PLANNED = changedConfig(THREE, add("n4=h4:4"));
const MOVING = advance(PLANNED);
const FOUR = advance(MOVING);

test("a node joins in three stages, each an epoch and a version of its own", () => {
  expect([PLANNED, MOVING, FOUR].map(stateOf)).toEqual([
    [2, "planned", "n1,n2,n3,n4"],
    [3, "moving", "n1,n2,n3,n4"],
    [4, undefined, "n1,n2,n3,n4"],
  ]);
  expect(FOUR.version).toBe(THREE.version + 3);
  expect(advance(FOUR)).toBe(FOUR);
});

test("and leaves in three", () => {
  const planned = changedConfig(FOUR, remove("n1"));
  expect([planned, advance(planned), advance(advance(planned))].map(stateOf)).toEqual([
    [5, "planned", "n1,n2,n3,n4"],
    [6, "moving", "n1,n2,n3,n4"],
    [7, undefined, "n2,n3,n4"],
  ]);
});

test("a stage ends once: who says so of an earlier epoch changes nothing", () => {
  expect(changedConfig(MOVING, { kind: "advance", epoch: 2 })).toBe(MOVING);
});

test("a change that is repeated is no further one", () => {
  for (const document of [PLANNED, MOVING, FOUR]) {
    expect(changedConfig(document, add("n4=h4:4"))).toBe(document);
  }
  const planned = changedConfig(FOUR, remove("n4"));
  expect(changedConfig(planned, remove("n4"))).toBe(planned);
});

test.each([PLANNED, MOVING])("until its end a change can be taken back", (document) => {
  expect(stateOf(changedConfig(document, remove("n4"))).slice(1)).toEqual([undefined, "n1,n2,n3"]);
  const leaving = changedConfig(FOUR, remove("n4"));
  expect(stateOf(changedConfig(leaving, add("n4=h4:4"))).slice(1)).toEqual([
    undefined,
    "n1,n2,n3,n4",
  ]);
});

describe("is refused:", () => {
  const ofFour = changedConfig(FOUR, {
    kind: "put",
    name: parseBucketName("wide"),
    given: { n: 4 },
    expect: "absent",
  });
  const peers = Array.from({ length: MEMBERS_MAX }, (_, i) => `m${i}=h:${i + 1}`).join();
  test.each([
    ["a second change at a time", PLANNED, add("n5=h5:5"), "in progress"],
    ["to remove another one meanwhile", MOVING, remove("n2"), "in progress"],
    ["an id that is taken", THREE, add("n3=elsewhere:3"), "n3 is a member already, at h3:3"],
    ["the same in another zone", THREE, add("n3@z=h3:3"), "n3 is a member already"],
    ["fewer members than replicas", THREE, remove("n2"), "'default' keeps 3 replicas"],
    ["fewer than a bucket's replicas", ofFour, remove("n2"), "'wide' keeps 4 replicas"],
    ["too many", firstClusterConfig(parsePeers(peers)), add("n1=h:99"), `${MEMBERS_MAX} members`],
  ])("%s", (_, document, change, why) => {
    expect(() => changedConfig(document, change)).toThrow(refused(why));
  });
});

test("who is no member cannot be removed", () => {
  expect(() => changedConfig(THREE, remove("n9"))).toThrow(
    expect.objectContaining({ code: "member-not-found" }),
  );
});

test("a bucket that is created meanwhile keeps no more replicas than there will be members", () => {
  const given = { n: 4 };
  const create = { kind: "put", name: parseBucketName("b"), given, expect: "absent" } as const;
  expect(() => changedConfig(changedConfig(FOUR, remove("n4")), create)).toThrow("replicas");
  expect(changedConfig(FOUR, create).version).toBe(FOUR.version + 1);
});

test("documents with their members, and changes of them, come back from JSON as they were", () => {
  const parsed = (document: ClusterConfig): ClusterConfig | undefined =>
    parseClusterConfig(JSON.parse(JSON.stringify(clusterConfigJson(document))), THREE.layout);
  for (const document of [PLANNED, MOVING, FOUR]) {
    expect(stateOf(parsed(document) ?? THREE)).toEqual(stateOf(document));
    expect(parsed(document)?.layout.epoch).toEqual(document.layout.epoch);
    expect(parsed(document)?.layout.members).toEqual(document.layout.members);
  }
  const changes = [add("n4@z=h4:4"), remove("n1"), { kind: "advance", epoch: 3 }] as const;
  for (const change of changes) {
    expect(parseChange(JSON.parse(JSON.stringify(changeJson(change))))).toEqual(change);
  }
});

test("a document whose keys were placed by another version is refused", () => {
  const json = clusterConfigJson(FOUR);
  const layout = { ...(json.layout as object), hash: 7 };
  expect(() => parseClusterConfig({ ...json, layout }, THREE.layout)).toThrow(
    expect.objectContaining({ code: "directory-refused" }),
  );
});

test.each([
  { members: [] },
  { members: [{ id: "n1" }] },
  { number: "4" },
  { transfer: { stage: "later", to: [] } },
  { transfer: null },
])("%j is no layout", (wrong) => {
  const json = clusterConfigJson(FOUR);
  const layout = { ...(json.layout as object), ...wrong };
  expect(parseClusterConfig({ ...json, layout }, THREE.layout)).toBeUndefined();
});

describe("a weight", () => {
  const [member] = parsePeers("n4=h4:4");
  const json = { id: "n4", zone: null, address: "h4:4" };
  const voters = new Map(THREE.layout.members.map(({ id }) => [id, "0".repeat(16)]));
  const FINAL: ClusterConfig = { ...THREE, voters };
  const heavy = { kind: "add-member", member: { ...member, weight: 2 } } as ConfigChange;

  test("of a member is stored, and one of 1 is not: release 0.2.0 does not know the field", () => {
    const added = changedConfig(FINAL, heavy);
    const text = JSON.stringify(clusterConfigJson(added));
    expect(text.match(/"weight":\d+/g)).toEqual(['"weight":2']);
    const read = parseClusterConfig(JSON.parse(text), THREE.layout);
    expect(read?.layout.epoch).toEqual(added.layout.epoch);
    expect(changeJson({ ...heavy, member: { ...member, weight: 1 } } as ConfigChange)).toEqual({
      kind: "add-member",
      member: json,
    });
  });

  test("is refused while a member may run release 0.2.0, which would place keys elsewhere", () => {
    expect(() => changedConfig(THREE, heavy)).toThrow(
      expect.objectContaining({
        code: "upgrade-incomplete",
        message: "weights are available once the upgrade to 0.3.0 or a later release is final",
      }),
    );
  });

  test("that differs makes another member", () => {
    const added = changedConfig(FINAL, heavy);
    expect(changedConfig(added, heavy)).toBe(added);
    const heavier = { ...heavy, member: { ...member, weight: 3 } } as ConfigChange;
    expect(() => changedConfig(added, heavier)).toThrow(refused("n4 is a member already"));
  });

  test("stays when a program that knows none adds the member that leaves once more", () => {
    const four = advance(advance(changedConfig(FINAL, heavy)));
    const back = changedConfig(changedConfig(four, remove("n4")), add("n4=h4:4"));
    expect([back.layout.transfer, back.layout.member(parseNodeId("n4")).weight]).toEqual([
      undefined,
      2,
    ]);
  });

  test.each([0, 101, 1.5, -1, "2", null])("is not %j", (weight) => {
    expect(() => parseChange({ kind: "add-member", member: { ...json, weight } })).toThrow(
      "is not a weight: use an integer from 1 to 100",
    );
  });
});
