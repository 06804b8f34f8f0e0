import { expect, test } from "vitest";
import { byteSize, byteSizeText, sizeText } from "../../../../src/core/config/byte-size.ts";
import { OPTION_NAMES, OPTIONS } from "../../../../src/core/config/config.ts";

const parse = byteSize({ min: 1_024, max: 2 ** 41 });

test.each([
  ["1048576", 2 ** 20],
  ["2000B", 2_000],
  ["2kB", 2_000],
  ["500 MB", 5e8],
  ["1.5GiB", 1.5 * 2 ** 30],
  ["512Mi", 2 ** 29],
  ["1G", 1e9],
  ["2TiB", 2 ** 41],
])("the size %s is %d bytes, and is printed exactly", (text, bytes) => {
  expect([parse(text), parse(byteSizeText(bytes))]).toEqual([bytes, bytes]);
});

test.each([
  ["10Mb", "'10Mb' has an unknown unit: use B, kB, MB"],
  ["10m", "unknown unit"],
  ["10ms", "unknown unit"],
  ["", "is not a size"],
  ["GB", "is not a size"],
  ["-1GB", "is not a size"],
  ["1,5GB", "is not a size"],
  ["2000.5", "is not a size"],
  ["256", "'256' is less than 1KiB; a number without a unit means bytes"],
  ["3TB", "'3TB' is more than 2TiB"],
])("the size %j is rejected", (text, message) => {
  expect(() => parse(text)).toThrow(message);
});

test.each(OPTION_NAMES.filter((name) => /bytes/i.test(name)))(
  "the option %s takes a unit",
  (name) => {
    expect(OPTIONS[name].parse("32MiB")).toBe(2 ** 25);
  },
);

test.each([
  [0, "0 B", "0 B"],
  [999, "999 B", "999 B"],
  [1_023, "1023 B", "1.0 kB"],
  [1_024, "1.0 KiB", "1.0 kB"],
  [1_048_576, "1.0 MiB", "1.0 MB"],
  [2 ** 50, "1024.0 TiB", "1125.9 TB"],
])("%d bytes are printed as %s, or as %s in decimal units", (bytes, binary, decimal) => {
  expect([sizeText(bytes), sizeText(bytes, "decimal")]).toEqual([binary, decimal]);
});
