import { promisify } from "node:util";
import { brotliCompress, constants, gzip } from "node:zlib";
import type { RequestHead } from "../request/request-head.ts";

/** The best first. */
const CODINGS = ["br", "gzip"] as const;
export type Coding = (typeof CODINGS)[number];

/** As quick as gzip. Higher ones take five times as long and more, and spare a few per cent. */
const BROTLI_QUALITY = 5;

/** How an answer may be compressed for this client; undefined: it has to come as it is. */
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
