import { Notice } from "../../../parts/notice.tsx";
import type { WeakenedBucket } from "../../../../health/plans/lost-guarantees.ts";

export function GuaranteeWarning({ name, lost, isAvailabilityOnly }: WeakenedBucket) {
  if (lost.length === 0) return null;
  const effect = isAvailabilityOnly ? "lowers the availability" : "weakens the guarantees";
  return (
    <Notice tone="warn">
      <p>
        <strong>
          This {effect} of bucket '{name}'.
        </strong>
      </p>
      {lost.map((sentence) => (
        <p key={sentence}>{sentence}</p>
      ))}
    </Notice>
  );
}
