// During a rotation, a node accepts the previous ("former") cluster secret too. In `accepted`, undefined stands
// for a peer without a secret.
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { expect, test } from "vitest";
import { openSecret } from "../../../../../src/node/io/files/open-secret.ts";
import { temporaryFolder } from "../../../../support/temporary-folder.ts";

const NONE = {
  secret: undefined,
  secretFile: undefined,
  secretFormer: undefined,
  secretFormerFile: undefined,
};

async function fileOf(text: string): Promise<string> {
  const file = join(temporaryFolder(), "secret");
  await writeFile(file, text);
  return file;
}

test("the current and previous cluster secrets are loaded, in that order, from options or files", async () => {
  expect((await openSecret(NONE)).accepted).toEqual([undefined]);
  // A byte order mark and surrounding whitespace are trimmed.
  const [secretFile, secretFormerFile] = [await fileOf("\uFEFFnew\r\n"), await fileOf(" old\n")];
  const read = await openSecret({ ...NONE, secretFile, secretFormerFile });
  expect(read.accepted).toEqual(["new", "old"]);
  const fromOptions = await openSecret({ ...NONE, secret: "new", secretFormer: "old" });
  expect(fromOptions.accepted).toEqual(["new", "old"]);
});

test("`--secret-former none` also accepts peers without a secret, but `none` in a file is a literal secret", async () => {
  const before = await openSecret({ ...NONE, secret: "new", secretFormer: "none" });
  expect(before.accepted).toEqual(["new", undefined]);
  const secretFormerFile = await fileOf("none");
  const literal = await openSecret({ ...NONE, secret: "new", secretFormerFile });
  expect(literal.accepted).toEqual(["new", "none"]);
});

test("an empty, missing or duplicate cluster secret is rejected without appearing in the error", async () => {
  const [same, empty] = [await fileOf("s3cret\n"), await fileOf("\n")];
  for (const [options, why] of [
    [{ secret: "s3cret", secretFormerFile: same }, /is the same as --secret/],
    [{ secretFile: empty }, /--secret-file .* is empty/],
    [{ secret: "s3cret", secretFormerFile: empty }, /--secret-former-file .* is empty/],
    [{ secretFile: join(same, "none") }, /--secret-file .* ENOTDIR/],
  ] as const) {
    const error: unknown = await openSecret({ ...NONE, ...options }).catch((e: unknown) => e);
    expect(error).toMatchObject({ code: "option-invalid" });
    expect(String(error)).toMatch(why);
    expect(String(error)).not.toContain("s3cret");
  }
});
