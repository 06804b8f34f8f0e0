import { Notice } from "../../../parts/notice.tsx";
import type { WeakenedBucket } from "../../../../health/plans/lost-guarantees.ts";

export function GuaranteeWarning({ name, lost }: WeakenedBucket) {
  if (lost.length === 0) return null;
  return (
    <Notice tone="warn">
      <p>
        <strong>This weakens the guarantees of bucket '{name}'.</strong>
      </p>
      {lost.map((sentence) => (
        <p key={sentence}>{sentence}</p>
      ))}
    </Notice>
  );
}
