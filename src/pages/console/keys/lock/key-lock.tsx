import { useState } from "preact/hooks";
import { tokenOf } from "../../../../core/version/strong/lease-label.ts";
import type { Found, ReadResult } from "../../../../client/responses/reading.ts";
import { TIMESTAMPS_PER_MS } from "../../../../core/hlc.ts";
import { Notice } from "../../../parts/notice.tsx";
import { Outdated, Pending } from "../pending.tsx";
import { useNow } from "../use-now.ts";
import { Facts, type Fact } from "../value/facts.tsx";
import { spanText, whenText } from "../value/format.ts";
import type { KeyAddress } from "../value/read-key.ts";
import { useReading } from "../value/use-reading.ts";
import { canWrite } from "../../node/user.ts";
import { holderText } from "./holder-text.ts";
import { ReleaseLock, TakeLock, NoLeaseWarning } from "./lock-dialogs.tsx";
import { showsLease } from "../../../../client/prefix/spare-leases.ts";

/** The Lock tab: a key of a strong bucket seen as a lock, a leadership or a registration. */
export function KeyLock({ address }: { readonly address: KeyAddress }) {
  const { value, error, reload } = useReading(address);
  // A dialog is about the holder that the user saw when it opened.
  const [seen, setSeen] = useState<ReadResult>();
  if (value === undefined) return <Pending error={error} onRetry={reload} />;
  const dialog = { address, onClose: () => setSeen(undefined), onDone: reload };
  const isHeld = value.kind === "value";
  return (
    <div class="stack">
      {error !== null && <Outdated error={error} />}
      {isHeld && !showsLease(value) && <NoLeaseWarning />}
      {isHeld ? (
        <Holder found={value} />
      ) : (
        <Notice tone="quiet">
          <strong>Nobody holds this lock.</strong> As an election, it has no leader.
        </Notice>
      )}
      {canWrite(address.bucket, address.key) && (
        <div>
          <button
            type="button"
            class={isHeld ? "danger" : "primary"}
            onClick={() => setSeen(value)}
          >
            {isHeld ? "Force release" : "Take lock"}
          </button>
        </div>
      )}
      {seen?.kind === "value" && <ReleaseLock {...dialog} seen={seen} />}
      {seen?.kind === "absent" && <TakeLock {...dialog} seen={seen} />}
    </div>
  );
}

function Holder({ found }: { readonly found: Found }) {
  const { expiresAt } = found;
  const now = useNow(expiresAt);
  const token = tokenOf(found);
  const isLease = showsLease(found);
  const facts: Fact[] = [
    [isLease ? "Holder" : "Value", <span class="mono">{holderText(found)}</span>],
  ];
  if (token !== undefined) {
    facts.push(["Held for", spanText(now - token / TIMESTAMPS_PER_MS)]);
    facts.push(["Fencing token", <code>{token}</code>]);
  }
  const end = expiresAt && `${whenText(expiresAt, now)}, unless it is renewed`;
  facts.push([isLease ? "Lease ends" : "Expires", end ?? "never: the key has no TTL"]);
  return <Facts facts={facts} />;
}
