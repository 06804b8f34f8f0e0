import { promisify } from "node:util";
import { brotliCompress, constants, gzip } from "node:zlib";
import type { RequestHead } from "../request/request-head.ts";

// Compression of the console's files and of status reports. Stored values are never compressed here.

/** In order of preference. */
const CODINGS = ["br", "gzip"] as const;
export type Coding = (typeof CODINGS)[number];

/** As fast as gzip. Higher levels take at least five times as long and save only a few per cent. */
const BROTLI_QUALITY = 5;

/** The best content coding that the client accepts; undefined if it accepts none. */
export function codingFor({ headers }: RequestHead): Coding | undefined {
  const accepted = String(headers["accept-encoding"] ?? "");
  const taken = new Set(
    accepted
      .split(",")
      .map((part) => part.toLowerCase().split(";"))
      .filter(([, quality = ""]) => !/^\s*q=0(\.0*)?\s*$/.test(quality))
      .map(([name = ""]) => name.trim()),
  );
  return CODINGS.find((coding) => taken.has(coding));
}

/** Compresses outside of the event loop. */
export function compressed(content: Uint8Array, coding: Coding): Promise<Uint8Array> {
  if (coding === "gzip") return promisify(gzip)(content);
  const params = { [constants.BROTLI_PARAM_QUALITY]: BROTLI_QUALITY };
  return promisify(brotliCompress)(content, { params });
}
