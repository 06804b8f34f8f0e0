import { expect, test } from "vitest";
import { endpointProblems } from "../../../src/health/endpoint-problems.ts";

test.for([
  ["certificate has expired [certificate-untrusted]", "kv cert renew"],
  ["certificate is not yet valid [certificate-untrusted]", "Correct the clock"],
  ["Hostname/IP does not match certificate's altnames: IP: 10.0.0.7", "--names HOST"],
  ["the certificate was rejected: CERT_HAS_EXPIRED [unauthenticated]", "Your own certificate"],
  ["self-signed certificate in certificate chain [certificate-untrusted]", "CA with --ca"],
] as const)("kv status answers '%s' with '%s'", ([reason, advice]) => {
  const endpoint = "https://10.0.0.7:7080";
  const [problem] = endpointProblems({ endpoint, state: "refused", status: null, reason });
  expect(problem?.advice).toContain(advice);
});
