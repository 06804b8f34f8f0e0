import { rmSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { needsNetwork } from "../../jepsen-like/nemesis/network.ts";
import { documentedScripts } from "../../support/manual.ts";
import { needs } from "../../support/needs.ts";
import { PROJECT } from "../../support/project.ts";
import { Machines } from "./machines.ts";
import { Site } from "./site.ts";

const IDS = ["n1", "n2", "n3"];

test.skipIf(!needs("openssl") || !needsNetwork())(
  "no call fails while a deleted directory is rebuilt, and the secret and the CA are rotated",
  { timeout: 900_000 },
  async () => {
    using machines = new Machines(PROJECT);
    const site = new Site(machines);
    await site.install("--names kv.test");
    await machines.run("cp -r prod first");
    const load = site.load([1, 2, 3]);

    rmSync(join(machines.home, "prod"), { recursive: true });
    const [rebuild = "", adopt = "", revoke = ""] = documentedScripts(
      "operate/disaster-recovery.md",
      "The directory is lost",
    );
    await site.follow(rebuild);
    await site.rotate(adopt);
    await site.follow(revoke);
    await machines.run("kv cert show prod; kv status");
    expect(await machines.run("openssl x509 -in prod/n2/node.pem -noout -text")).toContain(
      "DNS:kv.test",
    );
    expect(site.restarts).toEqual(IDS);

    const before = site.installed();
    const [start = ""] = documentedScripts("operate/security.md", "Rotate the secret or the CA");
    const commands = await site.rotate(start);
    expect([...commands]).toEqual(["kv rotate", "kv install", "systemctl restart"]);
    expect(site.restarts).toEqual([...IDS, ...IDS, ...IDS]);
    const after = site.installed().join("\n");
    expect(before.filter((text) => after.includes(text))).toEqual([]);

    await machines.run("kv cert show prod; kv status; touch stop");
    console.log(await load);
    expect(await load).toMatch(/^\{"calls":\d{3,},"failures":\[\]\}/);
    await expect(machines.run("kv cert renew first")).rejects.toThrow(/from a CA that first lacks/);
  },
);
