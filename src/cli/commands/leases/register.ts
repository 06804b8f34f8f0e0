import type { Command } from "commander";
import { EXIT } from "../../exit-code.ts";
import type { KvCommand } from "../../kv-command.ts";
import {
  addLeaseOptions,
  checkedWord,
  noteEachCause,
  notReleased,
  openLeaseClient,
  untilInterrupted,
  type LeaseFlags,
} from "../../leases/hold.ts";
import type { Shell } from "../../shell.ts";

type Arguments = [service: string, instance: string, value: string, unknown, Command];

export function addRegister(program: KvCommand, shell: Shell): void {
  const command = program
    .command("register")
    .summary("keep an instance of a service registered")
    .description(
      "Registers an instance under the key SERVICE/INSTANCE in a strong bucket, until kv is interrupted. It replaces " +
        "an earlier registration of that name, and registers again after an outage.",
    )
    .argument("<SERVICE>", "the service's name")
    .argument("<INSTANCE>", "the instance's name, unique within the service")
    .argument("<VALUE>", "what `kv discover` shows, such as the instance's address");
  addLeaseOptions(command).examples("kv register api api-1 10.0.0.5:8080 -b locks");
  command.run(async (output, ...[service, instance, value, , self]: Arguments) => {
    const flags = self.optsWithGlobals<LeaseFlags>();
    await using client = await openLeaseClient(flags);
    const name = `${service}/${instance}`;
    const onRetry = noteEachCause(output, (why) => `cannot register '${name}' (${why}); retrying`);
    const registration = await client.register(
      checkedWord("SERVICE", service),
      checkedWord("INSTANCE", instance),
      checkedWord("VALUE", value),
      { bucket: flags.bucket, ttlSeconds: flags.ttl, signal: shell.signal, onRetry },
    );
    if (output.forPrograms) await output.json({ bucket: flags.bucket, service, instance });
    await output.note(`'${name}' is registered until interrupted`);
    await untilInterrupted(registration.signal, shell);
    if (!(await registration.release())) await output.warn(notReleased(name, flags));
    return EXIT.ok;
  });
}
