import { createHash } from "node:crypto";
import { afterEach, expect, test } from "vitest";
import { utf8 } from "../../../../../src/core/encoding/bytes.ts";
import { checkDigests } from "../../../../../src/node/http/request/digests.ts";
import type { HttpApi } from "../../../../../src/node/http/http-api.ts";
import { outcomeOf, thrownBy } from "../../../core/support/outcome.ts";
import { fetchFrom, startApi, problemOf } from "../api.ts";
import { requestWith } from "../request-with.ts";

/** The example of RFC 9530, appendix B.1, with its digests. */
const BODY = utf8('{"hello": "world"}\n');
const SHA256 = "sha-256=:RK/0qy18MlBSVnWgjwz6lZEWjP/lF5HF9bvEF8FabDg=:";
const SHA512 =
  "sha-512=:YMAam51Jz/jOATT6/zvHrLVgOYTGFy1d6GJiOHTohq4yP+pgk4vf2aCsyRZOtw8MjkM7iw7yZ/WkppmM44T3qg==:";
const MD5 = createHash("md5").update(BODY).digest("base64");
const WRONG = "sha-256=:AAAA:";

function checked(headers: Readonly<Record<string, string>>, body = BODY): unknown {
  return outcomeOf(() => checkDigests(requestWith(headers), body));
}

test.each([
  {},
  { "Content-Digest": SHA256 },
  { "Repr-Digest": SHA512 },
  { "Content-Digest": `${SHA256}, ${SHA512}`, "Repr-Digest": `${SHA512},${SHA256}` },
  { "Content-Digest": `${SHA256};made=yesterday` },
  // If an algorithm is repeated, its last value counts.
  { "Content-Digest": `${WRONG}, ${SHA256}` },
  { "Content-Digest": `md5=:${MD5}:` },
  { "Content-MD5": MD5 },
  { "Content-MD5": createHash("md5").update(BODY).digest("hex") },
  { "Content-Digest": "" },
  { "Content-Digest": "unixsum=:AAAA:, blake-9=:AAAA:" },
])(
  "a body is accepted if its digest matches, is absent or uses an unknown algorithm: %j",
  (headers) => {
    expect(checked(headers)).not.toHaveProperty("error");
  },
);

test.each([
  { "Content-Digest": WRONG },
  { "Repr-Digest": WRONG },
  { "Content-Digest": `${SHA512}, ${WRONG}` },
  { "Content-Digest": SHA256, "Repr-Digest": WRONG },
  { "Content-Digest": "sha-256=::" },
  { "Content-MD5": "AAAA" },
  { "Content-MD5": "0".repeat(32) },
  { "Content-MD5": SHA256 },
])(
  "a body that does not match its digest is rejected, and the error names the header: %j",
  (headers) => {
    expect(checked(headers)).toEqual({ error: "digest-unmet" });
    const error = thrownBy(() => checkDigests(requestWith(headers), BODY));
    expect(String(error).toLowerCase()).toMatch(/(content|repr)-(digest|md5)/);
  },
);

test.each([
  "sha-256",
  "sha-256=RK/0",
  'sha-256="RK/0"',
  `${SHA256} ${SHA512}`,
  `${SHA256},`,
  "SHA-256=:AAAA:",
])("rejects the malformed Content-Digest %s", (text) => {
  expect(checked({ "Content-Digest": text })).toEqual({ error: "header-invalid" });
});

let api: HttpApi | undefined;
afterEach(() => api?.drain());

test.each([
  ["PUT", "/v1/kv/default/k"],
  ["PUT", "/v1/buckets/b"],
  ["PUT", "/v1/members/n9"],
  ["POST", "/v1/batch"],
])("%s %s rejects a body that does not match its digest", async (method, path) => {
  // No operations are stubbed, so a request that passed the check would fail with another error.
  api = await startApi({});
  const init = { method, body: "{}", headers: { "content-digest": WRONG } };
  const expected = { status: 400, code: "digest-unmet", outcome: "not-applied" };
  expect(await problemOf(await fetchFrom(api, path, init))).toMatchObject(expected);
});
