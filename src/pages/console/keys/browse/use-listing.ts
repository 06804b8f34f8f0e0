import { useEffect, useMemo } from "preact/hooks";
import { Listing, type RowCollector, type ReadPage } from "./listing.ts";

/** Creates a listing, loads its first rows, and stops it when the component unmounts or the inputs change. */
export function useListing(
  make: () => readonly [ReadPage, RowCollector],
  inputs: readonly unknown[],
): Listing {
  const listing = useMemo(() => new Listing(...make()), inputs);
  useEffect(() => {
    void listing.more();
    return () => listing.stop();
  }, [listing]);
  return listing;
}
