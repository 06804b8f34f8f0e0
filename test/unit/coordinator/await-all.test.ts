import { expect, test } from "vitest";
import { awaitAll } from "../../../src/coordinator/await-all.ts";
import { drain } from "../../support/virtual/virtual-cluster.ts";

test("awaitAll returns the results in the given order", async () => {
  expect(await awaitAll([drain().then(() => 0), Promise.resolve(1)])).toEqual([0, 1]);
});

test("awaitAll fails with the first error in the given order, but only when nothing is running", async () => {
  const all = [0, 1, 2].map(() => Promise.withResolvers<string>());
  const errors: unknown[] = [];
  awaitAll(all.map(({ promise }) => promise)).catch((error: unknown) => errors.push(error));
  for (const at of [2, 1]) all[at]?.reject(`error ${at}`);
  await drain();
  expect(errors).toEqual([]);
  all[0]?.resolve("result 0");
  await drain();
  expect(errors).toEqual(["error 1"]);
});
