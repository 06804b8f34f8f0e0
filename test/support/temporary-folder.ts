import { mkdtempSync, rmSync } from "node:fs";
import { onTestFinished } from "vitest";
import { folderPrefix } from "./processes/leftovers.ts";

/**
 * Creates a directory that is removed after the current test. Call it in the test body or in
 * `beforeEach`.
 */
export function temporaryFolder(): string {
  const folder = mkdtempSync(folderPrefix("test"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}
