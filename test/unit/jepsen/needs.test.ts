import { describe, expect, test } from "vitest";
import type { Examination } from "../../jepsen-like/harness/doctor.ts";
import { needsOf } from "../../jepsen-like/harness/needs.ts";

const ABLE: Examination = new Map([["namespaces", undefined]]);
const UNABLE: Examination = new Map([["namespaces", "root"]]);

describe("what a run needs of the machine", () => {
  test.each([
    ["namespaces cut links where they can be had", ["partition"], undefined, ABLE, ["namespaces"]],
    ["proxies do elsewhere", ["partition"], undefined, UNABLE, ["proxies"]],
    ["or where they are asked for", ["partition"], "proxies", ABLE, ["proxies"]],
    ["one fault that needs proxies", ["partition", "delay"], undefined, ABLE, ["proxies"]],
    ["one that needs packets", ["partition", "loss"], undefined, UNABLE, ["namespaces"]],
    ["no links for faults of nodes", ["kill", "power"], undefined, ABLE, ["loop disks"]],
    ["links that are asked for", ["kill"], "namespaces", ABLE, ["namespaces"]],
  ] as const)("%s", (_, faults, links, doctor, expected) => {
    expect([...needsOf({ faults, links }, doctor)]).toEqual(expected);
  });

  test("a member that joins is behind no proxies, and a former release comes from the history", () => {
    const run = { faults: ["partition"], join: true, releases: "mixed" } as const;
    expect([...needsOf(run, UNABLE)]).toEqual(["history", "namespaces"]);
    expect([...needsOf({ ...run, faults: ["kill"] }, UNABLE)]).toEqual(["history"]);
    expect(() => needsOf({ ...run, links: "proxies" }, ABLE)).toThrow("namespaces for --join");
  });

  test.each([
    [["loss", "delay"], undefined, "namespaces for loss, proxies for delay"],
    [["delay"], "namespaces", "namespaces for --links, proxies for delay"],
    [["loss"], "proxies", "namespaces for loss, proxies for --links"],
  ] as const)("%j with links %s cannot be had", (faults, links, said) => {
    expect(() => needsOf({ faults, links }, ABLE)).toThrow(said);
  });
});
