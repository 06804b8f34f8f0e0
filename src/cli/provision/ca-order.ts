// Orders the CAs that `kv` creates, so that an outdated CA file is recognised without trusting any clock.
import type { CertificateFacts } from "../../core/access/credential-status.ts";

export function caName(generation: number): string {
  return generation === 1 ? "Quorate CA" : `Quorate CA ${generation}`;
}

/** 1 for a cluster's first CA, and one more after each rotation; 0 for a CA that `kv` did not create. */
export function generationOf({ subject }: Pick<CertificateFacts, "subject">): number {
  const match = /^OU=[^,]+, CN=Quorate CA(?: (\d+))?$/.exec(subject);
  return match === null ? 0 : Number(match[1] ?? 1);
}

/** Whether the offered CA file would drop a later CA, undo its renewal, or trust a retired one again. */
export function undoesCaChange(
  offered: readonly CertificateFacts[],
  installed: readonly CertificateFacts[],
): boolean {
  const generations = (cas: typeof offered): number[] => cas.map(generationOf).filter(Boolean);
  const [wanted, present] = [generations(offered), generations(installed)];
  if (wanted.length === 0 || present.length === 0) return false;
  const endOf = (cas: typeof offered, key: string): number =>
    Math.max(...cas.filter(({ keyId }) => keyId === key).map(({ validToMs }) => validToMs));
  return (
    Math.max(...wanted) < Math.max(...present) ||
    Math.min(...wanted) < Math.min(...present) ||
    offered.some(({ keyId }) => endOf(offered, keyId) < endOf(installed, keyId))
  );
}
