import { check } from "k6";
import { randomBytes } from "k6/crypto";
import { b64encode } from "k6/encoding";
import { get, isServed, put } from "./kv.ts";

const GET_SHARE = 0.9;
/** 100 characters in base64. */
const RANDOM_BYTES = 75;

/** 90% reads, 10% writes. */
export async function mixedRequest(key: string): Promise<void> {
  const response =
    Math.random() < GET_SHARE
      ? await get(key)
      : await put(key, b64encode(randomBytes(RANDOM_BYTES)));
  check(response, { "was served": isServed });
}

export function randomKey(): string {
  return `k6-${Math.floor(Math.random() * 10_000)}`;
}
