import { join } from "node:path";
import { expect, test } from "vitest";
import { ConsumerProject } from "../../support/processes/installed.ts";
import { PROJECT } from "../../support/project.ts";

/** npm clones the last commit, installs what its build needs, and builds it. */
const INSTALL_TIMEOUT_MS = 900_000;

test(
  "installing from a git URL provides kv and the client",
  { timeout: INSTALL_TIMEOUT_MS },
  async () => {
    await using project = await ConsumerProject.with("--allow-git=root", `git+file://${PROJECT}`);
    const version = await project.run(join(project.folder, "node_modules/.bin/kv"), "--version");
    expect(version).toMatch(/^\d+\.\d+\.\d+\n$/);
    const names = 'import("quorate").then((client) => console.log(Object.keys(client).join()))';
    expect(await project.run("node", "-e", names)).toBe("KvClient,KvError,Session,hasCode\n");
  },
);
