import { signal } from "@preact/signals";
import type { Plan } from "../../../../client/calls/plan-calls.ts";

/** The dry-run result of the draft plan, which the partition map shows. */
export const previewed = signal<Plan | undefined>(undefined);
