// `kv import` recognises a Consul export by its numeric `flags` field, and then decodes the values as base64.
import { expect, test } from "vitest";
import { kv } from "../../../../support/processes/shell.ts";

test("kv import does not treat a JSON list as a Consul export if the `flags` field is not a number", async () => {
  const stdin = '[{"key":"a","flags":"beta","value":"true"}]';
  const { stdout, stderr } = await kv(["import", "-", "--dry-run"], { stdin });
  expect(stdout.toString()).toContain("would import 0, refused 1");
  expect(stderr).toContain("--value-column value");
});

test("kv import decodes a Consul export with a 64-bit `flags` value, which Consul locks have", async () => {
  const stdin = '[{"key":"a","flags":3304740253564472344,"value":"eA=="}]';
  expect((await kv(["import", "-", "--dry-run"], { stdin })).stderr).toContain('"value":"x"');
});
