import { type AuditEntry, type AuditType, auditTypes, formatTime } from "#proto";
import { type Cancel, type Clock, type Logger, type Random, setNewest } from "#runtime";
import type { Admin } from "../../core/calls/admin-call.ts";
import { AuditOutbox } from "./outbox.ts";

/** Who sent a request. It comes from the token and the socket, never from the request's content. */
export type AuditActor = Pick<AuditEntry, "by" | "address" | "protocol">;
export type AuditEvent = AuditActor & Pick<AuditEntry, "type" | "operation" | "target" | "action">;
/** `count` is added to that of the record's earlier requests. */
export type AuditResult = Pick<AuditEntry, "outcome"> & {
  readonly code?: string | undefined;
  readonly count?: number | undefined;
  readonly action?: string | undefined;
};

/** The actor of what a server does by itself. */
export const serverActor: AuditActor = { by: "(server)", address: "", protocol: "local" };
export type CredentialProtocol = "http" | "consul" | "redis";

/** Placement's own record of a change outranks whatever its router has concluded. */
const appliedVersion = Number.MAX_SAFE_INTEGER;
/** A record that many requests share is rewritten at most this often. */
const updateMs = 5_000;
/** The operations of several requests that can be continued. The least recently used is forgotten. */
const seriesMax = 1_000;
const seriesIdleMs = 600_000;
/** Rejections of each type get this many records per window. Further ones share one per principal. */
export const samplesMax = 20;
export const sampleWindowMs = 60_000;

/** The record of one operation, which its router rewrites as the operation proceeds. */
export interface AuditTrail {
  entry: AuditEntry;
  usedMs: number;
  /** Names the series that further requests may continue. */
  readonly series?: string | undefined;
}

export interface AuditLogOptions {
  /** The name of this node or stateless router. */
  readonly server: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly admin: Admin;
}

/** A process's side of the audit log (R84). Every record goes to the process's log and to placement. */
export class AuditLog {
  readonly stats: { dropped: number; readonly rejectedCredentials: Record<CredentialProtocol, number> } = {
    dropped: 0,
    rejectedCredentials: { http: 0, consul: 0, redis: 0 },
  };
  readonly #options: AuditLogOptions;
  readonly #outbox: AuditOutbox;
  readonly #series = new Map<string, AuditTrail>();
  readonly #samples = { denied: new Map<string, AuditTrail>(), auth: new Map<string, AuditTrail>() };
  #windowEndMs = Number.NEGATIVE_INFINITY;
  /** Records whose latest state is neither logged nor queued yet. */
  readonly #stale = new Set<AuditTrail>();
  #cancelUpdate: Cancel | undefined;
  /** The drops that no record states yet. */
  readonly #unreported = new Map<AuditType, number>();
  #keyStart: string | undefined;
  #keys = 0;

  constructor(options: AuditLogOptions) {
    this.#options = options;
    this.#outbox = new AuditOutbox(options.clock, options.admin, () => this.#reportDrops());
  }

  /** The records that placement has not stored yet. */
  get queued(): number {
    return this.#outbox.size;
  }

  /** Records something that has no duration. */
  record(event: AuditEvent, result: AuditResult): void {
    this.#publish(withResult(this.#entryOf(event), result));
  }

  /**
   * Records that an operation starts. The caller must then wait for `whenStored` before its first write.
   * @param series - names an operation of several requests, among those of the event's principal
   * @param continues - whether the request joins that operation's record, if this process has one
   */
  begin(event: AuditEvent, series?: string, continues = false): AuditTrail {
    const usedMs = this.#options.clock.nowMs();
    const name = series === undefined ? undefined : `${event.by} ${event.address} ${series}`;
    const open = continues && name !== undefined ? this.#series.get(name) : undefined;
    if (open !== undefined && usedMs - open.usedMs < seriesIdleMs) return open;
    const trail = { entry: this.#entryOf(event), usedMs, series: name };
    if (continues) this.#keep(trail);
    this.#publish(trail.entry);
    return trail;
  }

  /** Calls `done` when the record is durable, or after `auditWaitMs`: no operation depends on placement. */
  whenStored({ entry }: AuditTrail, done: () => void): void {
    if (entry.outcome === "started") this.#outbox.whenStored(entry, done);
    else done();
  }

  /**
   * Records the result of a request.
   * @param mayContinue - whether further requests may join the record
   */
  end(trail: AuditTrail, result: AuditResult, mayContinue = false): void {
    const isFirst = trail.entry.outcome === "started";
    trail.entry = withResult(trail.entry, result);
    if (mayContinue) this.#keep(trail);
    else if (trail.series !== undefined && this.#series.get(trail.series) === trail)
      this.#series.delete(trail.series);
    if (mayContinue && !isFirst) return this.#publishLater(trail);
    this.#stale.delete(trail);
    this.#publish(trail.entry);
  }

  /** The `audit` of an admin request: what placement stores if it applies the change. */
  ifApplied(subject: AuditTrail | AuditEvent): readonly AuditEntry[] {
    const entry = "entry" in subject ? subject.entry : this.#entryOf(subject);
    return [{ ...entry, version: appliedVersion, outcome: "ok" }];
  }

  /** Samples a request that its token does not permit. */
  deny(actor: AuditActor, operation: string, target: string): void {
    this.#sample({ ...actor, type: "denied", operation, target }, "forbidden");
  }

  /** Counts and samples a failed authentication. It takes nothing of what the client presented. */
  rejectCredentials(protocol: CredentialProtocol, address: string, wasPresented: boolean): void {
    this.stats.rejectedCredentials[protocol] += 1;
    const event = { type: "auth", by: "(unknown)", address, protocol, operation: "authenticate" } as const;
    this.#sample({ ...event, target: "" }, wasPresented ? "invalid_token" : "missing_token");
  }

  /** Sends what this process holds. `done` is called when that is durable, or after `auditWaitMs`. */
  flush(done: () => void): void {
    this.#publishStale();
    this.#outbox.flush(done);
  }

  /** Records that are still queued remain only in the process's log. */
  close(): void {
    this.#outbox.close();
    this.#publishStale();
  }

  #sample(event: AuditEvent & { readonly type: "denied" | "auth" }, code: string): void {
    const usedMs = this.#options.clock.nowMs();
    if (usedMs >= this.#windowEndMs) {
      this.#windowEndMs = usedMs + sampleWindowMs;
      for (const samples of Object.values(this.#samples)) samples.clear();
    }
    const { type, by, address, protocol, operation, target } = event;
    const samples = this.#samples[type];
    const own = `${by} ${address} ${protocol} ${operation} ${code} ${target}`;
    const isOther = samples.size >= samplesMax && !samples.has(own);
    const name = isOther ? by : own;
    const known = samples.get(name);
    const other = { ...event, address: "", operation: "(other)", target: "" };
    const entry = known?.entry ?? this.#entryOf(isOther ? other : event);
    const trail = known ?? { entry, usedMs };
    trail.entry = withResult(entry, { outcome: "denied", code, count: 1 });
    if (known !== undefined) return this.#publishLater(trail);
    samples.set(name, trail);
    this.#publish(trail.entry);
  }

  #keep(trail: AuditTrail): void {
    if (trail.series === undefined) return;
    trail.usedMs = this.#options.clock.nowMs();
    setNewest(this.#series, trail.series, trail, seriesMax);
  }

  #entryOf(event: AuditEvent): AuditEntry {
    const { server, clock, random } = this.#options;
    this.#keyStart ??= random.hex(8);
    this.#keys += 1;
    const key = this.#keyStart + this.#keys.toString(36);
    return { ...event, key, version: 0, atMicros: clock.wallMicros(), server, outcome: "started" };
  }

  #publishLater(trail: AuditTrail): void {
    this.#stale.add(trail);
    this.#cancelUpdate ??= this.#options.clock.after(updateMs, () => this.#publishStale());
  }

  #publishStale(): void {
    this.#cancelUpdate?.();
    this.#cancelUpdate = undefined;
    for (const { entry } of this.#stale) this.#publish(entry);
    this.#stale.clear();
  }

  #publish(entry: AuditEntry): void {
    const { key, version: _, atMicros, ...fields } = entry;
    this.#options.logger.info({ audit: { key, time: formatTime(atMicros), ...fields } }, "audit");
    if (this.#outbox.add(entry)) return;
    // An operation publishes its start and its result, which count as one record.
    if (entry.outcome === "started") return;
    this.stats.dropped += 1;
    this.#unreported.set(entry.type, (this.#unreported.get(entry.type) ?? 0) + 1);
  }

  /** A reader of the audit log must be able to see that it has a gap, so the report waits for room. */
  #reportDrops(): void {
    for (const type of auditTypes) {
      const count = this.#unreported.get(type);
      if (!this.#outbox.hasRoom(type) || !this.#unreported.delete(type)) continue;
      const event = { ...serverActor, type, operation: "dropRecords", target: "" };
      this.record(event, { outcome: "failed", code: "unavailable", count });
    }
  }
}

function withResult(
  { code: _, ...entry }: AuditEntry,
  { outcome, code, count, action }: AuditResult,
): AuditEntry {
  return {
    ...entry,
    version: entry.version + 1,
    outcome,
    ...(code === undefined ? {} : { code }),
    ...(count === undefined ? {} : { count: (entry.count ?? 0) + count }),
    ...(action ? { action } : {}),
  };
}
