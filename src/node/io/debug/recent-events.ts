export const EVENTS_MAX = 1_000;
/** Keeps a flood of one message, such as slow operations, from evicting the rare event that explains it. */
export const EVENTS_PER_MESSAGE_MAX = 100;
const LINE_LENGTH_MAX = 8 * 1024;

interface LoggedEvent {
  readonly message: string;
  readonly line: string;
}

/** A bounded buffer of the newest log lines, as they were written after redaction, for `GET /v1/debug/state`. */
export class RecentEvents {
  readonly #events: LoggedEvent[] = [];
  readonly #counts = new Map<string, number>();

  /** @param logged one JSON object whose last field is `msg` */
  add(logged: string): void {
    const line = logged.length > LINE_LENGTH_MAX ? withoutFields(logged) : logged;
    const message = line.slice(line.lastIndexOf('"msg":'));
    const count = (this.#counts.get(message) ?? 0) + 1;
    this.#counts.set(message, count);
    this.#events.push({ message, line });
    if (count > EVENTS_PER_MESSAGE_MAX) {
      this.#evict(this.#events.findIndex((event) => event.message === message));
    } else if (this.#events.length > EVENTS_MAX) this.#evict(0);
  }

  /** The oldest first. */
  get all(): readonly object[] {
    return this.#events.map(({ line }) => JSON.parse(line) as object);
  }

  #evict(at: number): void {
    for (const { message } of this.#events.splice(at, 1)) {
      const count = (this.#counts.get(message) ?? 1) - 1;
      if (count === 0) this.#counts.delete(message);
      else this.#counts.set(message, count);
    }
  }
}

function withoutFields(line: string): string {
  const { level, time, msg } = JSON.parse(line) as Record<string, unknown>;
  return JSON.stringify({ level, time, truncated: true, msg: String(msg).slice(0, 200) });
}
