import { expect, test } from "vitest";
import { tlsFailureOf } from "../../../src/core/tls-failure.ts";

// "untrusted" blames the other side's certificate, "own" this side's files, "protocol" anything else.
test.each([
  ["SELF_SIGNED_CERT_IN_CHAIN", "untrusted", "the error message"],
  ["UNABLE_TO_VERIFY_LEAF_SIGNATURE", "untrusted", "the error message"],
  ["CERT_HAS_EXPIRED", "untrusted", "the error message"],
  ["ERR_TLS_CERT_ALTNAME_INVALID", "untrusted", "the error message"],
  ["ERR_SSL_WRONG_VERSION_NUMBER", "protocol", "no TLS connection: the OpenSSL reason"],
  [
    "ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED",
    "protocol",
    "no TLS connection: the OpenSSL reason",
  ],
  ["ERR_OSSL_X509_KEY_VALUES_MISMATCH", "own", "the OpenSSL reason"],
])("the error code %s is a TLS failure of kind '%s'", (code, kind, detail) => {
  const error = Object.assign(new Error("the error message"), {
    code,
    reason: "the OpenSSL reason",
  });
  expect(tlsFailureOf(error)).toEqual({ kind, detail });
});

test.each(["ECONNREFUSED", "ECONNRESET", "ENOTFOUND", "EAI_AGAIN", "UND_ERR_CONNECT_TIMEOUT"])(
  "%s is not a TLS failure",
  (code) => {
    expect(tlsFailureOf(Object.assign(new Error("no"), { code }))).toBeUndefined();
  },
);
