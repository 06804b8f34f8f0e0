// Replaces src/client/endpoints/undici.ts in the client's build for bundlers.
//
// undici is CommonJS and loads the modules of Node.js with `require`. In an ES module that esbuild has bundled, those
// calls throw "Dynamic require is not supported" unless a global `require` exists. Other libraries test for that global,
// so it exists only during the synchronous steps in which undici needs it. The order of these imports matters.
import { defineRequire, removeImportRequire } from "./require-fallback.mjs";
import buildUndiciConnector from "undici/lib/core/connect.js";
import Client from "undici/lib/dispatcher/client.js";
// undici would load its HTTP parser only once a socket has connected.
import "undici/lib/llhttp/llhttp-wasm.js";
import "undici/lib/llhttp/llhttp_simd-wasm.js";

removeImportRequire();

export { Client };

export function buildConnector(options) {
  const connector = buildUndiciConnector(options);
  // undici loads `node:tls` when it opens the first TLS connection.
  return (target, callback) => {
    const removeRequire = defineRequire();
    try {
      return connector(target, callback);
    } finally {
      removeRequire();
    }
  };
}
