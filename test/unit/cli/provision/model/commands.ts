// What `kv init`, `kv cert renew` and `kv rotate` do to a directory. The rules make every decision.
import { generationOf } from "../../../../../src/cli/provision/ca-order.ts";
import type { Lead, leadOver } from "../../../../../src/cli/provision/directory-age.ts";
import type {
  DirectoryState,
  Loss,
  nextStep,
  secretStart,
  Task,
  Transition,
} from "../../../../../src/cli/provision/rotation-plan.ts";
import type { CertificateFacts } from "../../../../../src/core/access/credential-status.ts";
import { caOf, Cluster, Machine, type Bundle, type Certificate } from "./cluster.ts";

export interface Rules {
  readonly leadOver: typeof leadOver;
  readonly nextStep: typeof nextStep;
  readonly secretStart: typeof secretStart;
}

/** Immutable, so that a reference is a backup. */
export interface Directory {
  readonly secrets: readonly string[];
  readonly cas: readonly CertificateFacts[];
  /** The CAs whose keys are in ca.key and ca-next.key. */
  readonly signer: CertificateFacts | undefined;
  readonly next: CertificateFacts | undefined;
  readonly isSwitched: boolean;
  readonly bundles: ReadonlyMap<string, Bundle>;
  readonly token: string;
  readonly loss: Loss | undefined;
}

export interface Flags {
  readonly start?: readonly ("secret" | "ca")[];
  readonly without: readonly string[];
  readonly clientsReady: boolean;
  readonly retireNow: boolean;
}

export class Commands {
  readonly cluster: Cluster;
  directory: Directory;
  readonly #rules: Rules;
  #serial = 0;

  constructor(rules: Rules, ids: readonly string[]) {
    this.#rules = rules;
    const signer = caOf(1, 0);
    this.directory = { ...emptyDirectory(["secret0"], [signer], "operator"), signer };
    this.#writeBundles(ids, ids);
    this.cluster = new Cluster(
      ids.map((id) => this.#newMachine(id)),
      [signer],
    );
  }

  /** The check with which each command begins. */
  lead(directory = this.directory): Lead | undefined {
    const { reporting, machines } = this.cluster;
    const reports = reporting.map(({ report }) => report);
    return this.#rules.leadOver(stateOf(directory), reports, machines.length);
  }

  /** @returns why the bundle was refused */
  recover({ files }: Machine): Lead | undefined {
    const { users, reporting } = this.cluster;
    const draft = emptyDirectory(files.secrets, files.cas, `operator-${++this.#serial}`);
    const lead = this.lead(draft);
    if (lead !== undefined) return lead;
    const lost = [...users].map((name) => ({ name, tokenSha256: name }));
    this.directory = {
      ...draft,
      loss: { secret: files.secrets[0] ?? "", users: lost, isTheft: false },
    };
    this.#addNextCa();
    this.#writeBundles(reporting.map(({ id }) => id));
    users.add(draft.token);
    return undefined;
  }

  /** `kv init --replace`. @returns undefined if the directory cannot sign */
  replacement(id: string): Machine | undefined {
    if (this.directory.signer === undefined) return undefined;
    this.#writeBundles([id], [id]);
    return this.#newMachine(id);
  }

  renew(): void {
    this.#writeBundles([], [...this.directory.bundles.keys()]);
  }

  rotate(flags: Flags): Task | Transition {
    const { reporting, users } = this.cluster;
    this.#writeBundles(reporting.map(({ id }) => id));
    const { loss } = this.directory;
    if (loss !== undefined)
      this.#change({ loss: { ...loss, users: loss.users.filter(({ name }) => users.has(name)) } });
    if (flags.start?.includes("ca") === true && stateOf(this.directory).caStage === undefined)
      this.#addNextCa();
    if (flags.start?.includes("secret") === true) this.#startSecret();
    const step = this.#nextStep(flags);
    if (step.kind === "switch-ca") {
      this.#change({ signer: this.directory.next, next: undefined, isSwitched: true });
      this.renew();
    } else if (step.kind === "retire") this.#retire(step);
    this.#writeBundles([]);
    return this.#nextStep(flags);
  }

  #nextStep({ without, clientsReady, retireNow }: Flags): Task | Transition {
    const { cluster, directory } = this;
    const { machines, reporting } = cluster;
    const running = reporting.map(({ id, report, uptimeSeconds }) => {
      const own = directory.bundles.get(id)?.certificate;
      const offered = own && { fingerprint: String(own.serial), issuer: own.issuer.keyId };
      return { ...report, isMember: true, offered, uptimeSeconds };
    });
    const absent = machines.filter((one) => !reporting.includes(one)).map(({ id }) => id);
    return this.#rules.nextStep({
      directory: stateOf(directory),
      memberCount: machines.length,
      running,
      unknown: absent.filter((id) => !without.includes(id)),
      dead: without,
      restartVerdict: (id) => (cluster.canRestart(cluster.machine(id)) ? "safe" : "unsafe"),
      areClientsReady: clientsReady,
      outdatedProxies: [],
      retiresNow: retireNow,
    });
  }

  #startSecret(): void {
    const start = this.#rules.secretStart(stateOf(this.directory));
    if (start === "begun") return;
    if (start === "now") this.#replaceSecret();
    const { loss } = this.directory;
    this.#change({ loss: loss && { ...loss, isTheft: true } });
  }

  #retire({ ca, secret }: Extract<Transition, { kind: "retire" }>): void {
    const { cas, signer, secrets } = this.directory;
    if (ca) this.#change({ cas: cas.filter((one) => one === signer), isSwitched: false });
    if (secret === "replace") this.#replaceSecret();
    if (secret === "retire") this.#change({ secrets: secrets.slice(0, 1) });
  }

  #replaceSecret(): void {
    this.#change({ secrets: [`secret${++this.#serial}`, ...this.directory.secrets.slice(0, 1)] });
  }

  #addNextCa(): void {
    const { cas } = this.directory;
    const next = caOf(Math.max(...cas.map(generationOf)) + 1, ++this.#serial);
    this.#change({ cas: [...cas, next], next });
  }

  /** Also issues a certificate that is missing, or older than the installed one. */
  #writeBundles(added: readonly string[], renewed: readonly string[] = []): void {
    const { secrets, cas, signer } = this.directory;
    const bundles = new Map(this.directory.bundles);
    for (const id of new Set([...bundles.keys(), ...added])) {
      const old = bundles.get(id);
      const isDue = renewed.includes(id) || this.#isOutranked(id, old?.certificate);
      const certificate =
        signer && isDue ? { serial: ++this.#serial, issuer: signer } : old?.certificate;
      if (old?.secrets !== secrets || old.cas !== cas || old.certificate !== certificate)
        bundles.set(id, { secrets, cas, certificate, revision: ++this.#serial });
    }
    this.#change({ bundles });
  }

  #isOutranked(id: string, own: Certificate | undefined): boolean {
    const served = this.cluster.reporting.find((one) => one.id === id)?.files.certificate;
    return own === undefined || own.serial < (served?.serial ?? 0);
  }

  #newMachine(id: string): Machine {
    const bundle = this.directory.bundles.get(id);
    if (bundle?.certificate === undefined) throw new Error(`${id} has no certificate`);
    return new Machine(id, { ...bundle, certificate: bundle.certificate });
  }

  #change(changes: Partial<Directory>): void {
    this.directory = { ...this.directory, ...changes };
  }
}

function emptyDirectory(
  secrets: Directory["secrets"],
  cas: Directory["cas"],
  token: string,
): Directory {
  const keys = { signer: undefined, next: undefined, isSwitched: false };
  return { secrets, cas, token, ...keys, bundles: new Map(), loss: undefined };
}

function stateOf({ secrets, cas, signer, next, isSwitched, loss }: Directory): DirectoryState {
  const caStage = next === undefined ? (isSwitched ? "switch" : undefined) : "accept";
  return { secrets, cas, caStage, canSign: signer !== undefined, loss };
}
