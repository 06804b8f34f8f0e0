// Release 0.8.0 fails each of these runs, which shows that the fault is injected and that its checker works.
import { describe, expect, test } from "vitest";
import { needsCommit } from "../support/needs.ts";
import { temporaryFolder } from "../support/temporary-folder.ts";
import { runJepsen } from "./jepsen-process.ts";
import { needsDns } from "./nemesis/dns.ts";
import { needsNetwork } from "./nemesis/network.ts";

const RELEASE_0_8_0 = "660da3d7";
const hasNetwork = needsNetwork();

describe.each([
  {
    name: "an MTU black hole at one node",
    flags: "--workload cas-register --faults mtu-black-hole --time 20",
    canRun: hasNetwork,
    symptom: /put through n\d failed with write-unknown, .* into the fault/,
  },
  {
    name: "a NAT that forgets client connections",
    flags: "--faults nat-clients --through client --time 20",
    canRun: hasNetwork,
    symptom: /get through the client failed with .* into the fault/,
  },
  {
    name: "a silent DNS server",
    flags: "--faults silent-dns --time 22",
    canRun: hasNetwork && needsDns(),
    symptom: /failed with starting-or-draining, .* into the fault/,
  },
  {
    name: "a retry without a write id",
    flags: "--faults pause-one --plain-http --time 20",
    canRun: true,
    symptom: /ended with 200 after its acknowledged DELETE/,
  },
])("$name", ({ flags, canRun, symptom }) => {
  const run = ["run", ...flags.split(" ")];

  test.skipIf(!canRun)("violates no guarantee", () => {
    const { status, output } = runJepsen(temporaryFolder(), ...run);
    expect(status, output).toBe(0);
  });

  test.skipIf(!canRun || !needsCommit(RELEASE_0_8_0))("breaks release 0.8.0", () => {
    const { status, output } = runJepsen(temporaryFolder(), ...run, "--commit", RELEASE_0_8_0);
    expect(status, output).toBe(1);
    expect(output).toMatch(symptom);
  });
});
