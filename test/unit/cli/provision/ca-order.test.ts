import { expect, test } from "vitest";
import { caName, undoesCaChange } from "../../../../src/cli/provision/ca-order.ts";
import type { CertificateFacts } from "../../../../src/core/access/credential-status.ts";

/** A digit is a generation, `+` marks its renewed certificate, and `x` is the operator's own CA. */
const cas = (text: string): readonly CertificateFacts[] =>
  text.split(" ").map((word) => ({
    subject: word === "x" ? "CN=Own" : `OU=prod, CN=${caName(Number.parseInt(word))}`,
    fingerprint: word,
    keyId: word.replace("+", ""),
    validFromMs: 0,
    validToMs: word.length,
  }));

test.for([
  ["1", "1 2", false],
  ["1 2", "2", false],
  ["1", "1+", false],
  ["1", "1 x", false],
  ["1 x", "x", false],
  ["9", "9 10", false],
  ["1 2", "1", true],
  ["2", "1 2", true],
  ["1+", "1", true],
] as const)("replacing the CAs %s with %s undoes a change: %s", ([installed, offered, undoes]) => {
  expect(undoesCaChange(cas(offered), cas(installed))).toBe(undoes);
});
