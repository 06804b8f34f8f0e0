import { check } from "k6";
import { get, isServed, put } from "./kv.ts";

const GET_SHARE = 0.9;
const VALUE = "x".repeat(100);

/** 90% reads, 10% writes. */
export async function mixedRequest(key: string): Promise<void> {
  const answer = Math.random() < GET_SHARE ? await get(key) : await put(key, VALUE);
  check(answer, { "was served": isServed });
}

export function randomKey(): string {
  return `k6-${Math.floor(Math.random() * 10_000)}`;
}
