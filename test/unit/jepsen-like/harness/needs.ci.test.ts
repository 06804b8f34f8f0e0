// Network faults are injected with network namespaces, which need root, or with TCP proxies.
import { describe, expect, test } from "vitest";
import type { RequirementReport } from "../../../jepsen-like/harness/doctor.ts";
import { needsOf } from "../../../jepsen-like/harness/needs.ts";

/** A report maps each requirement to what the host lacks for it, or to undefined if it is met. */
const WITH_NAMESPACES: RequirementReport = new Map([["namespaces", undefined]]);
const WITHOUT_NAMESPACES: RequirementReport = new Map([["namespaces", "root"]]);

describe("the host requirements of a fault-injection run", () => {
  // Columns: title, faults, --links, what the host offers, expected requirements.
  test.each([
    [
      "a network partition uses namespaces if available",
      ["partition"],
      undefined,
      WITH_NAMESPACES,
      ["namespaces"],
    ],
    [
      "a network partition falls back to proxies",
      ["partition"],
      undefined,
      WITHOUT_NAMESPACES,
      ["proxies"],
    ],
    [
      "--links proxies overrides the default",
      ["partition"],
      "proxies",
      WITH_NAMESPACES,
      ["proxies"],
    ],
    ["delay needs proxies", ["partition", "delay"], undefined, WITH_NAMESPACES, ["proxies"]],
    [
      "packet loss needs namespaces",
      ["partition", "loss"],
      undefined,
      WITHOUT_NAMESPACES,
      ["namespaces"],
    ],
    [
      "node faults need no network control",
      ["kill", "power"],
      undefined,
      WITH_NAMESPACES,
      ["loop disks"],
    ],
    [
      "--links applies even without network faults",
      ["kill"],
      "namespaces",
      WITH_NAMESPACES,
      ["namespaces"],
    ],
  ] as const)("%s", (_, faults, links, host, expected) => {
    expect([...needsOf({ faults, links }, host)]).toEqual(expected);
  });

  test("--join cannot use proxies, and mixed releases need the git history", () => {
    const run = { faults: ["partition"], join: true, releases: "mixed" } as const;
    expect([...needsOf(run, WITHOUT_NAMESPACES)]).toEqual(["history", "namespaces"]);
    expect([...needsOf({ ...run, faults: ["kill"] }, WITHOUT_NAMESPACES)]).toEqual(["history"]);
    expect(() => needsOf({ ...run, links: "proxies" }, WITH_NAMESPACES)).toThrow(
      "namespaces for --join",
    );
  });

  test.each([
    [["loss", "delay"], undefined, "namespaces for loss, proxies for delay"],
    [["delay"], "namespaces", "namespaces for --links, proxies for delay"],
    [["loss"], "proxies", "namespaces for loss, proxies for --links"],
  ] as const)(
    "the faults %j with --links %s are rejected, because they need both namespaces and proxies",
    (faults, links, message) => {
      expect(() => needsOf({ faults, links }, WITH_NAMESPACES)).toThrow(message);
    },
  );
});
