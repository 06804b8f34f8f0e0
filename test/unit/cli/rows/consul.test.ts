// `kv import` recognises a Consul export by its numeric `flags` field, and then decodes the values as base64.
import { expect, test } from "vitest";
import { kv } from "../../../support/processes/shell.ts";

test("does not treat a list as a Consul export if its flags are not numbers", async () => {
  const stdin = '[{"key":"a","flags":"beta","value":"true"}]';
  const { stdout, stderr } = await kv(["import", "-", "--dry-run"], { stdin });
  expect(stdout.toString()).toContain("would import 0, refused 1");
  expect(stderr).toContain("--value-column value");
});

test("decodes a Consul export whose flags have 64 bits, as those of a Consul lock do", async () => {
  const stdin = '[{"key":"a","flags":3304740253564472344,"value":"eA=="}]';
  expect((await kv(["import", "-", "--dry-run"], { stdin })).stderr).toContain('"value":"x"');
});
