// Takes programs from the git history of earlier releases, and uses them unchanged with the current client.
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import {
  PREVIOUS_COMMIT,
  needsPreviousReleases,
  RELEASE_0_5_0,
  RELEASE_0_6_0,
  RELEASE_0_7_0,
  RELEASE_0_8_0,
} from "../../support/previous-release/release.ts";
import { run } from "../../support/processes/run.ts";
import { PROJECT } from "../../support/project.ts";
import { compile, expectedOutput, programFolder, runSnippets, snippetsOf } from "./snippets.ts";

const git = (...args: readonly string[]): string => run("git", "-C", PROJECT, ...args);

describe.skipIf(!needsPreviousReleases())("with the current client", () => {
  test.for([RELEASE_0_5_0, RELEASE_0_6_0, RELEASE_0_7_0, RELEASE_0_8_0, PREVIOUS_COMMIT])(
    "the manual's snippets of release %s compile and print what their comments say",
    async (commit) => {
      const pages = git("grep", "-l", "^```ts", commit, "--", "*.md").trimEnd().split("\n");
      const snippets = pages.flatMap((page) => snippetsOf(git("show", page)));
      expect(snippets.length).toBeGreaterThanOrEqual(7);
      expect(await runSnippets(snippets)).toEqual(snippets.map(expectedOutput));
    },
  );

  test.for([RELEASE_0_6_0, RELEASE_0_7_0, RELEASE_0_8_0, PREVIOUS_COMMIT])(
    "the example applications of release %s type-check",
    async (commit) => {
      await using folder = await programFolder();
      const archive = join(folder.path, "examples.tar");
      git("archive", "--output", archive, `${commit}:examples`);
      run("tar", "-xf", archive, "-C", folder.path);
      const options = { allowJs: true, checkJs: true, noPropertyAccessFromIndexSignature: false };
      expect(await compile(folder.path, options)).toBe("");
    },
  );
});
