import type { Command } from "commander";
import { redactUrl } from "../../core/redact-url.ts";
import { CliError, EXIT } from "../exit-code.ts";
import { openClient } from "../open-client.ts";
import type { GlobalFlags } from "../settings/global-flags.ts";
import { addBucketOptions } from "../key-options.ts";
import { explicitFlags } from "../settings/apply.ts";
import type { Env } from "../settings/effective.ts";
import { NO_PROFILE, ProfileFile, profileOf } from "../settings/profile-file.ts";
import { isProfileName } from "../settings/profiles.ts";
import { SETTING_NAMES, SETTINGS } from "../settings/table.ts";
import type { KvCommand } from "../kv-command.ts";
import type { Shell } from "../shell.ts";

export function addProfileCommands(program: KvCommand, shell: Shell): void {
  const group = program
    .command("profile")
    .summary("save settings under a name")
    .description(
      "Saves settings under a name, in $XDG_CONFIG_HOME/kv/profiles.json (~/.config if that is not " +
        "set). `--profile NAME` or KV_PROFILE=NAME uses them for one command, `kv profile use` by default. " +
        "kv serve, dev, check, profile, version and completion ignore profiles.",
    )
    .examples(
      "kv profile save staging -e http://n1:7080,http://n2:7080",
      "kv profile use staging",
      "kv profile ls",
    );
  addSave(group, shell);
  addUse(group, shell);
  addList(group, shell);
  addRemove(group, shell);
}

function addSave(group: KvCommand, { env }: Shell): void {
  const command = group
    .command("save <NAME>")
    .summary("save the given flags under a name")
    .description(
      "Saves the settings given as flags under a name, and replaces any profile of that name.",
    );
  addBucketOptions(command).examples(
    "kv profile save staging -e http://n1:7080,http://n2:7080 --timeout 3000",
    "kv profile save carts -b carts -o json",
  );
  command.run(async (output, name: string, _flags: unknown, self: Command) => {
    if (!isProfileName(name) || name === NO_PROFILE) {
      throw new CliError(
        EXIT.usage,
        `'${name}' cannot be the name of a profile`,
        `A name consists of letters, digits, dots, underscores and hyphens, begins with a letter or digit, and is not '${NO_PROFILE}'.`,
      );
    }
    const explicit = explicitFlags(self);
    if (explicit.size === 0) {
      throw new CliError(
        EXIT.usage,
        "nothing to save",
        "Give -e, -b, --timeout, -o, --ca, --cert, --key or --token-file.",
      );
    }
    // Opening a client validates the settings, so that an unusable profile is not saved.
    await using _client = await openClient(self.optsWithGlobals<GlobalFlags>());
    const texts = new Map([...explicit].map(([setting, value]) => [setting, String(value)]));
    const file = fileOf(env);
    await file.change(({ current, profiles }) => ({
      current,
      profiles: new Map([...profiles, [name, texts]]),
    }));
    await output.note(`saved in ${file.path}; \`kv profile use ${name}\` makes it the default`);
    return EXIT.ok;
  });
}

function addUse(group: KvCommand, { env }: Shell): void {
  group
    .command("use <NAME>")
    .summary("make a profile the default")
    .description(
      `Makes a profile the default for commands that name no other; '${NO_PROFILE}' removes the default.`,
    )
    .examples("kv profile use staging", "kv profile use none         # no default any more")
    .run(async (output, name: string) => {
      await fileOf(env).change(({ profiles }) => {
        if (name === NO_PROFILE) return { current: undefined, profiles };
        profileOf(profiles, name);
        return { current: name, profiles };
      });
      await fileOf(env).clearCandidate();
      await output.note(
        name === NO_PROFILE
          ? "there is no default profile now"
          : `${name} is the default profile now`,
      );
      return EXIT.ok;
    });
}

function addList(group: KvCommand, { env }: Shell): void {
  group
    .command("ls")
    .summary("list the profiles")
    .description("Lists the profiles and what each sets; * marks the default.")
    .examples("kv profile ls", "kv profile ls -o jsonl")
    .run(async (output) => {
      const { current, profiles } = await fileOf(env).read();
      const list = [...profiles].map(([name, texts]) => ({
        name,
        current: name === current,
        settings: Object.fromEntries(
          [...texts].map(([key, text]) => [key, key === "endpoints" ? redactUrl(text) : text]),
        ),
      }));
      await output.list({ profiles: list }, list, () => {
        const flags = SETTING_NAMES.map((name) => SETTINGS[name].flag.slice(2).toUpperCase());
        const rows = list.map(({ name, settings }) => [
          name === current ? "*" : "",
          name,
          ...SETTING_NAMES.map((setting) => settings[setting] ?? "-"),
        ]);
        return output.table(["", "PROFILE", ...flags], rows);
      });
      return EXIT.ok;
    });
}

function addRemove(group: KvCommand, { env }: Shell): void {
  group
    .command("rm <NAME>")
    .summary("remove a profile")
    .description("Removes a profile. If it was the default, there is no default afterwards.")
    .examples("kv profile rm staging")
    .run(async (output, name: string) => {
      await fileOf(env).change(({ current, profiles }) => {
        profileOf(profiles, name);
        const left = new Map([...profiles].filter(([other]) => other !== name));
        return { current: current === name ? undefined : current, profiles: left };
      });
      await output.note(`removed the profile ${name}`);
      return EXIT.ok;
    });
}

function fileOf(env: Env): ProfileFile {
  const file = ProfileFile.of(env);
  if (file !== undefined) return file;
  throw new CliError(
    EXIT.usage,
    "there is no directory for profiles",
    "Set HOME or XDG_CONFIG_HOME to a directory that you own.",
  );
}
