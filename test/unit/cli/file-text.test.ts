import { writeFileSync } from "node:fs";
import { join } from "node:path";
import iconv from "iconv-lite";
import { describe, expect, test } from "vitest";
import { credentialsOf } from "../../../src/cli/open-client.ts";
import { commandActions } from "../../../src/test-bench/nemesis/command-actions.ts";
import { kv } from "../../support/processes/shell.ts";
import { temporaryFolder } from "../../support/temporary-folder.ts";

describe.each(["utf-8", "utf-16le", "utf-16be"])("%s with a byte order mark", (encoding) => {
  function saved(text: string): string {
    const file = join(temporaryFolder(), "file");
    writeFileSync(file, iconv.encode(text, encoding, { addBOM: true }));
    return file;
  }

  test("is decoded in a nemesis (fault injection) file", async () => {
    const file = saved(JSON.stringify({ nodes: ["a", "b", "c"], pause: "true", resume: "true" }));
    expect(await commandActions(file, {})).toMatchObject({ faults: ["pause"] });
  });

  test("is decoded in a token file and a certificate file", async () => {
    const flags = { endpoints: "", tokenFile: saved("token\r\n"), ca: saved("PEM") };
    expect(await credentialsOf(flags)).toMatchObject({ token: "token", ca: "PEM" });
  });

  test("is decoded in a node's configuration file", async () => {
    // The node rejects this option. Its name in the error shows that the file was decoded correctly.
    const { stderr } = await kv(["serve", "--config", saved('{"größe": []}')]);
    expect(stderr).toContain("'größe' in ");
  });
});
