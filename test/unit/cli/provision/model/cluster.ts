// Machines and their credentials. A secret, a key or a token is only a name here.
import { caName, undoesCaChange } from "../../../../../src/cli/provision/ca-order.ts";
import type { MemberCredentials } from "../../../../../src/cli/provision/directory-age.ts";
import { followsSecrets } from "../../../../../src/cli/provision/rotation-plan.ts";
import type {
  CertificateFacts,
  LoadedCertificates,
} from "../../../../../src/core/access/credential-status.ts";

export interface Certificate {
  /** Rises with the time of issue. */
  readonly serial: number;
  readonly issuer: CertificateFacts;
}

export interface Bundle {
  readonly secrets: readonly string[];
  readonly cas: readonly CertificateFacts[];
  readonly certificate: Certificate | undefined;
  readonly revision: number;
}

export function caOf(generation: number, serial: number): CertificateFacts {
  const [subject, keyId] = [`OU=prod, CN=${caName(generation)}`, `ca${generation}.${serial}`];
  return { subject, keyId, fingerprint: keyId, validFromMs: 0, validToMs: 1 };
}

export class Machine {
  readonly id: string;
  files: Bundle & { readonly certificate: Certificate };
  /** A node loads certificates and CAs at once, but secrets only when it starts. */
  secrets: readonly string[];
  isUp = true;
  /** The turns until it has started, or has copied its data. */
  busyTurns = 0;
  uptimeSeconds = 0;
  hasRemovedCa = false;

  constructor(id: string, files: Machine["files"]) {
    this.id = id;
    this.files = files;
    this.secrets = files.secrets;
  }

  get report(): MemberCredentials & { readonly tls: LoadedCertificates } {
    const { id, secrets, hasRemovedCa } = this;
    const { cas, certificate } = this.files;
    const { issuer, serial } = certificate;
    const facts = { ...issuer, fingerprint: String(serial) };
    const tls = { certificate: facts, hosts: [], chain: [issuer.keyId], cas, hasRemovedCa };
    return { id, secrets, nextSecrets: this.files.secrets, tls };
  }

  start(busyTurns: number): void {
    Object.assign(this, { isUp: true, busyTurns, uptimeSeconds: 0, hasRemovedCa: false });
    this.secrets = this.files.secrets;
  }

  /** The checks of `kv install`. @returns what the refusal advises */
  install(bundle: Bundle, checks: "all" | "required"): "rebuild" | "another bundle" | undefined {
    const { files } = this;
    const { certificate = files.certificate, cas } = bundle;
    if (!cas.includes(certificate.issuer)) return "another bundle";
    if (checks === "all") {
      const isKnown = files.cas.includes(certificate.issuer);
      if (!isKnown) return cas.includes(files.certificate.issuer) ? "another bundle" : "rebuild";
      if (undoesCaChange(cas, files.cas) || bundle.revision < files.revision) return "rebuild";
      if (!followsSecrets(bundle.secrets, files.secrets)) return "another bundle";
    }
    this.hasRemovedCa ||= files.cas.some((ca) => !cas.includes(ca));
    this.files = { ...bundle, certificate };
    return undefined;
  }

  /** Whether a new connection would succeed. Any open one can break at any time. */
  connectsTo(other: Machine, secrets = this.secrets): boolean {
    return (
      secrets.some((secret) => other.secrets.includes(secret)) &&
      this.files.cas.includes(other.files.certificate.issuer) &&
      other.files.cas.includes(this.files.certificate.issuer)
    );
  }
}

/** Every bucket has a replica on each member. */
export class Cluster {
  readonly machines: Machine[];
  /** The users of the directories' tokens. Each has the token of its own name. */
  readonly users = new Set(["operator"]);
  /** What the applications trust. */
  clientCas: readonly CertificateFacts[];

  constructor(machines: Machine[], clientCas: readonly CertificateFacts[]) {
    this.machines = machines;
    this.clientCas = clientCas;
  }

  /** The nodes whose reports the best-connected node collects. */
  get reporting(): readonly Machine[] {
    const up = this.machines.filter(({ isUp }) => isUp);
    const views = up.map((source) => up.filter((one) => one.connectsTo(source)));
    return views.toSorted((a, b) => b.length - a.length)[0] ?? [];
  }

  get isHealthy(): boolean {
    return this.machines.every((one) => this.#serving(one).length === this.machines.length);
  }

  hasQuorum(without?: Machine): boolean {
    return this.machines.some(
      (one) =>
        one !== without &&
        this.#serving(one).includes(one) &&
        this.clientCas.includes(one.files.certificate.issuer) &&
        2 * this.#serving(one).filter((it) => it !== without).length > this.machines.length,
    );
  }

  /** Like `kv member ok-to-stop`. */
  canRestart(machine: Machine): boolean {
    return (
      this.hasQuorum(machine) &&
      this.reporting.every(
        (peer) => peer === machine || machine.connectsTo(peer, machine.files.secrets),
      )
    );
  }

  machine(id: string): Machine {
    const found = this.machines.find((one) => one.id === id);
    if (found === undefined) throw new Error(`there is no machine ${id}`);
    return found;
  }

  #serving(coordinator: Machine): readonly Machine[] {
    return this.machines.filter(
      (one) => one.isUp && one.busyTurns === 0 && one.connectsTo(coordinator),
    );
  }
}
