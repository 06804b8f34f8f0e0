// Replaces undici's pool in the client's build for bundlers.
//
// undici is CommonJS and loads the modules of Node.js with `require`. In an ES module that esbuild has bundled, those
// calls throw "Dynamic require is not supported" unless a global `require` exists. Other libraries test for that global,
// so it exists only during the synchronous steps in which undici needs it. The order of these imports matters.
import { defineRequire, removeImportRequire } from "./require-fallback.mjs";
import buildConnector from "undici/lib/core/connect.js";
import UndiciPool from "undici/lib/dispatcher/pool.js";
// undici would load its HTTP parser only once a socket has connected.
import "undici/lib/llhttp/llhttp-wasm.js";
import "undici/lib/llhttp/llhttp_simd-wasm.js";

removeImportRequire();

// oxlint-disable-next-line import/no-default-export -- as in the module that this one replaces
export default class Pool extends UndiciPool {
  constructor(url, options) {
    const connector = buildConnector(options.connect);
    // undici loads `node:tls` when it opens the first TLS connection.
    const connect = (target, callback) => {
      const removeRequire = defineRequire();
      try {
        return connector(target, callback);
      } finally {
        removeRequire();
      }
    };
    super(url, { ...options, connect });
  }
}
