import { driveWithAutocannon } from "./autocannon.ts";
import type { Load, LoadResult } from "./load.ts";
import { driveWithWrk, hasWrk } from "./wrk.ts";

/** A closed loop over 64 connections, by the fastest driver that is installed. */
export async function drive(load: Load): Promise<LoadResult> {
  const { target } = load;
  return hasWrk() ? driveWithWrk(load, target) : driveWithAutocannon(load, target);
}
