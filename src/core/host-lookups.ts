/** Beyond this many names, all addresses are forgotten. */
const HOSTS_MAX = 1_024;
/** Beyond this many connections that wait for one look-up, the oldest fails. It has usually been given up by then. */
const WAITERS_MAX = 4_096;

interface Address {
  readonly address: string;
  readonly family: number;
}

type Failure = Error & { readonly code?: string | undefined };
type Resolved = (error: Failure | null, addresses: Address[]) => void;

/** The option `lookup` of a Node.js socket. */
export type Lookup = (
  name: string,
  options: { readonly all?: boolean | undefined },
  done: (error: Failure | null, address: string | Address[], family?: number) => void,
) => void;

interface LookupModules {
  /** As `dns.lookup`. */
  readonly resolve: (name: string, options: { readonly all: true }, done: Resolved) => void;
  readonly after: (ms: number, action: () => void) => { cancel(): void };
}

interface Host {
  addresses: Address[] | undefined;
  /** Present during a look-up. */
  waiters: Resolved[] | undefined;
  /** The current or latest look-up has outlasted a connection's patience. */
  isSlow: boolean;
}

/**
 * Resolves host names for new connections. While the first DNS server is silent, each look-up takes 5 s, which is longer
 * than a connection waits, and blocks one of libuv's few threads. So connections share a look-up, its result outlives
 * them, and a slow or temporarily failed look-up yields the previous addresses, as in RFC 8767.
 */
export class HostLookups {
  readonly #modules: LookupModules;
  readonly #hosts = new Map<string, Host>();

  constructor(modules: LookupModules) {
    this.#modules = modules;
  }

  /** Whether connections to this host are waiting for its first address. */
  isUnresolved(name: string): boolean {
    const host = this.#hosts.get(name);
    return host?.waiters !== undefined && host.addresses === undefined;
  }

  /** @param patienceMs how long a connection waits before it uses the previous addresses */
  lookup(patienceMs: number): Lookup {
    return (name, options, done) => {
      const host = this.#hostOf(name);
      let isDone = false;
      const finish: Resolved = (error, addresses) => {
        if (isDone) return;
        isDone = true;
        timer?.cancel();
        const [first] = addresses;
        if (options.all === true || first === undefined) done(error, addresses);
        else done(null, first.address, first.family);
      };
      const { addresses: previous, waiters } = host;
      const timer =
        previous &&
        this.#modules.after(waiters && host.isSlow ? 0 : patienceMs, () => {
          host.isSlow = true;
          finish(null, previous);
        });
      if (waiters === undefined) this.#start(name, options, finish);
      else if (waiters.push(finish) > WAITERS_MAX)
        waiters.shift()?.(new Error(unresolvedText(name)), []);
    };
  }

  #start(name: string, options: object, first: Resolved): void {
    const host = this.#hostOf(name);
    const waiters = [first];
    host.waiters = waiters;
    host.isSlow = false;
    this.#modules.resolve(name, { ...options, all: true }, (error, addresses) => {
      host.waiters = undefined;
      if (error?.code !== "EAI_AGAIN") host.addresses = error ? undefined : addresses;
      for (const waiter of waiters) waiter(host.addresses ? null : error, host.addresses ?? []);
    });
  }

  #hostOf(name: string): Host {
    let host = this.#hosts.get(name);
    if (host !== undefined) return host;
    if (this.#hosts.size >= HOSTS_MAX) this.#hosts.clear();
    host = { addresses: undefined, waiters: undefined, isSlow: false };
    this.#hosts.set(name, host);
    return host;
  }
}

export function unresolvedText(name: string): string {
  return `the DNS look-up of ${name} has not finished; check that every DNS server responds`;
}
