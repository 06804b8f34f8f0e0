import { useQuery } from "@tanstack/preact-query";
import type { RefObject } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { ttlText } from "../../../../health/usage-text.ts";
import { nodeNowMs } from "../../node/clock.ts";
import { useNow } from "../use-now.ts";
import type { KeyAddress } from "../value/read-key.ts";
import { readPage } from "./listing.ts";
import { hasPassed } from "../write/expiry/expiry.ts";

/** The delay before the next query if one fails, or if the node does not yet regard the key as expired. */
const RETRY_MS = 5_000;

interface TtlProps {
  readonly address: KeyAddress;
  /** The expiry when the key was listed. */
  readonly listed: string;
}

/** The remaining TTL of a listed key. */
export function Ttl({ address, listed }: TtlProps) {
  const now = useNow(listed);
  if (hasPassed(listed, now)) return <DueTtl address={address} listed={listed} />;
  return <time dateTime={listed}>TTL {ttlText(listed, now)}</time>;
}

/** The key may have been renewed, as locks and sessions are, so it is shown as expired only once the node confirms that. */
function DueTtl({ address: { bucket, key }, listed }: TtlProps) {
  const element = useRef<HTMLTimeElement>(null);
  const { data } = useQuery({
    queryKey: ["metadata", bucket, key],
    queryFn: async ({ signal }) => {
      // A key is the first of those that have it as their prefix.
      const { rows } = await readPage({ kind: "keys", bucket, prefix: key, limit: 1 }, {}, signal);
      return rows.find(({ name }) => name === key)?.metadata ?? null;
    },
    // A list can have thousands of rows that expire together.
    enabled: useInViewport(element),
    refetchInterval: ({ state: { data } }) =>
      (data === undefined || hasPassed(data?.expiresAt, nodeNowMs())) && RETRY_MS,
  });
  const expiresAt = data === undefined || data === null ? listed : data.expiresAt;
  const now = useNow(expiresAt);
  if (expiresAt === undefined) return null;
  const left = hasPassed(expiresAt, now) ? "…" : ttlText(expiresAt, now);
  return (
    <time ref={element} dateTime={expiresAt}>
      {data === null ? "expired" : `TTL ${left}`}
    </time>
  );
}

function useInViewport(element: RefObject<Element | null>): boolean {
  const [isInViewport, setInViewport] = useState(false);
  useEffect(() => {
    const observer = new IntersectionObserver((entries) =>
      setInViewport(entries.at(-1)?.isIntersecting === true),
    );
    if (element.current !== null) observer.observe(element.current);
    return () => observer.disconnect();
  }, [element]);
  return isInViewport;
}
