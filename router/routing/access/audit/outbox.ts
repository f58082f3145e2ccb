import { type AuditEntry, type AuditType, auditTypes } from "#proto";
import { type Cancel, type Clock, type StepLimits, StepTimeout } from "#runtime";
import type { Admin } from "../../core/calls/admin-call.ts";

/** How long an operation waits for its record. While placement is this late, none waits at all. */
export const auditWaitMs = 500;
/** The entries of each type that wait for placement. Further ones are dropped. */
export const auditQueueMax = 2_000;
/** The entries of one log entry, which placement applies without yielding (R13). */
const batchMax = 200;
/** An entry for which no caller waits shares the next request, or is sent after this time. */
const lingerMs = 10;
const appendLimits: StepLimits = { name: "the append to the audit log", firstMs: 3_000, maxMs: 27_000 };
const retryMs = 250;

interface Queued {
  entry: AuditEntry;
  /** Each waits until this version of the entry, or a later one, is stored. */
  readonly waiters: { readonly version: number; wake(): void }[];
}

/**
 * Sends a process's audit entries to placement by group commit: one request is in flight, and the next takes
 * all that have arrived meanwhile. An entry stays queued until placement has committed it.
 */
export class AuditOutbox {
  readonly #clock: Clock;
  readonly #admin: Admin;
  readonly #onSent: () => void;
  readonly #timeout: StepTimeout;
  /** The queued records of each type, by key. Administrative entries are sent first. */
  readonly #queues: Readonly<Record<AuditType, Map<string, Queued>>> = {
    admin: new Map(),
    data: new Map(),
    denied: new Map(),
    auth: new Map(),
  };
  /** All callbacks that wait. Each removes itself. */
  readonly #waiters = new Set<() => void>();
  #state: "idle" | "lingering" | "sending" | "closed" = "idle";
  #isLate = false;
  #cancelSend: Cancel = () => {};

  /** @param onSent - called after placement has stored a batch */
  constructor(clock: Clock, admin: Admin, onSent: () => void) {
    this.#clock = clock;
    this.#admin = admin;
    this.#onSent = onSent;
    this.#timeout = new StepTimeout(clock, appendLimits);
  }

  get size(): number {
    return auditTypes.reduce((sum, type) => sum + this.#queues[type].size, 0);
  }

  hasRoom(type: AuditType): boolean {
    return this.#queues[type].size < auditQueueMax;
  }

  /**
   * Queues an entry, in place of an earlier version.
   * @returns false if the queue of its type is full
   */
  add(entry: AuditEntry): boolean {
    const queue = this.#queues[entry.type];
    const queued = queue.get(entry.key);
    if (queued !== undefined) queued.entry = entry;
    else if (this.hasRoom(entry.type)) queue.set(entry.key, { entry, waiters: [] });
    else return false;
    if (this.#state === "idle") this.#linger();
    return true;
  }

  /** Calls `done` when the entry is durable, or when the caller must wait no longer. */
  whenStored({ type, key }: AuditEntry, done: () => void): void {
    const queued = this.#queues[type].get(key);
    this.#wait(queued === undefined ? [] : [queued], done);
  }

  /** Like `whenStored`, for all queued entries. */
  flush(done: () => void): void {
    this.#wait(this.#queued(Number.POSITIVE_INFINITY), done);
  }

  close(): void {
    this.#state = "closed";
    this.#cancelSend();
    this.#releaseAll();
  }

  #wait(entries: readonly Queued[], done: () => void): void {
    if (entries.length === 0 || this.#isLate || this.#state === "closed") return done();
    let open = entries.length;
    const cancel = this.#clock.after(auditWaitMs, () => this.#releaseAll());
    const release = (): void => {
      cancel();
      if (this.#waiters.delete(release)) done();
    };
    this.#waiters.add(release);
    const wake = (): void => {
      open -= 1;
      if (open === 0) release();
    };
    for (const { entry, waiters } of entries) waiters.push({ version: entry.version, wake });
    if (this.#state === "lingering") this.#send();
  }

  #releaseAll(): void {
    this.#isLate = true;
    for (const { waiters } of this.#queued(Number.POSITIVE_INFINITY)) waiters.length = 0;
    for (const release of [...this.#waiters]) release();
  }

  #queued(limit: number): Queued[] {
    const found: Queued[] = [];
    for (const type of auditTypes)
      for (const queued of this.#queues[type].values()) if (found.push(queued) >= limit) return found;
    return found;
  }

  #linger(): void {
    this.#state = "lingering";
    this.#cancelSend = this.#clock.after(lingerMs, () => this.#send());
  }

  #send(): void {
    this.#cancelSend();
    const batch = this.#queued(batchMax).sort((a, b) => a.entry.atMicros - b.entry.atMicros);
    const audit = batch.map(({ entry }) => entry);
    this.#state = "sending";
    const attempt = this.#timeout.begin();
    this.#admin({ operation: "audit.append", parameters: {}, audit }, attempt.limitMs, ({ kind }) => {
      attempt.end(kind === "ok");
      if (this.#state === "closed") return;
      if (kind === "ok") return this.#onStored(batch, audit);
      this.#cancelSend = this.#clock.after(retryMs, () => this.#send());
      this.#releaseAll();
    });
  }

  #onStored(batch: readonly Queued[], sent: readonly AuditEntry[]): void {
    this.#isLate = false;
    const woken = batch.flatMap(({ entry, waiters }, i) => {
      if (entry === sent[i]) this.#queues[entry.type].delete(entry.key);
      const later = waiters.findIndex(({ version }) => version > (sent[i]?.version ?? 0));
      return waiters.splice(0, later < 0 ? waiters.length : later);
    });
    for (const { wake } of woken) wake();
    this.#onSent();
    if (this.#state === "closed") return;
    if (this.#waiters.size > 0 || this.size >= batchMax) this.#send();
    else if (this.size > 0) this.#linger();
    else this.#state = "idle";
  }
}
