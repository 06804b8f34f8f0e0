import { Badge } from "../../parts/badge.tsx";
import { isReadOnly } from "./mirrors.ts";

export function ReadOnlyMark({ bucket }: { readonly bucket: string }) {
  return isReadOnly(bucket) ? <Badge tone="quiet">read-only mirror</Badge> : null;
}
