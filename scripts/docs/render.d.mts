import type { Address } from "../../src/core/address.ts";
import type { OptionName, OPTIONS } from "../../src/core/config/config.ts";
import type { OPTION_DOCS } from "../../src/core/config/option-docs.ts";
import type { ERROR_DOCS } from "../../src/core/error-docs.ts";
import type { ERRORS } from "../../src/core/errors.ts";
import type { EXIT, EXIT_DOC } from "../../src/cli/exit-code.ts";
import type { KvCommand } from "../../src/cli/kv-command.ts";
import type { SETTINGS } from "../../src/cli/settings/table.ts";
import type { METRICS } from "../../src/ports/metrics.ts";

export function renderErrors(errors: typeof ERRORS, docs: typeof ERROR_DOCS): string;

export function renderMetrics(metrics: typeof METRICS): string;

export function renderOptions(
  options: typeof OPTIONS,
  docs: typeof OPTION_DOCS,
  spelling: {
    flagOf: (name: OptionName) => string;
    variableOf: (name: OptionName) => string;
    addressText: (address: Address) => string;
    byteSizeText: (bytes: number) => string;
  },
): string;

export function renderKv(
  program: KvCommand,
  tables: {
    exit: typeof EXIT;
    exitDoc: typeof EXIT_DOC;
    settings: typeof SETTINGS;
    /** Flags that docs/options.md explains. */
    nodeFlags: readonly string[];
  },
): string;
