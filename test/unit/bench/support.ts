import type { Machine } from "../../../bench/machine.ts";

/** Text that every report page must HTML-escape. */
export const HTML_INJECTION = `<script>alert("1")</script>&'`;

export const MACHINE: Machine = {
  cpu: HTML_INJECTION,
  cores: 2,
  memoryBytes: 1,
  kernel: HTML_INJECTION,
  node: "v20",
  commit: "abc",
  at: "now",
  loadBefore: 0,
};
