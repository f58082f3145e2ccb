import {
  type ApiType,
  type Code,
  promotionObstacle,
  standbyLoadingText,
  standbyPositionKey,
  systemKeyspace,
} from "#proto";
import type { Cancel, Random } from "#runtime";
import { positionIn } from "../../core/admission/load-gate.ts";
import type { AdminOutcome } from "../../core/calls/admin-call.ts";
import type { Failure } from "../../core/outcome.ts";
import {
  attempt,
  isFailure,
  type Procedure,
  ProcedureFailure,
  rejection,
  run,
  wait,
} from "../../core/procedure.ts";
import type { RouteCache } from "../../core/routes/route-cache.ts";
import type { TxnRequest } from "../../core/txn-request.ts";
import { Calls, type LeaseBackend } from "../leases/calls.ts";
import {
  contactView,
  readContact,
  type StoredContact,
  shortfallOf,
  warningOf,
  writeContact,
} from "./contact.ts";

type Status = ApiType<"Standby">;
type Position = ApiType<"StandbyPosition">;
type Advanced = ApiType<"StandbyRevision">;
type Done<Result> = (outcome: Result | Failure) => void;

export interface StandbyChanges {
  /** The revision that the position must have; 0 for none. */
  readonly revision: number;
  readonly position: Position;
  /** Puts and deletes, each with its keyspace. */
  readonly ops: TxnRequest["then"];
}

export interface StandbyOptions extends LeaseBackend {
  readonly random: Random;
  readonly cache: Pick<RouteCache, "isStandby" | "isClusterClosed" | "keyspace" | "onChange" | "refresh">;
  readonly interruptWatches: (detail: string) => void;
}

/** What request handlers use. */
export type StandbyApi = Pick<
  Standby,
  "status" | "enter" | "apply" | "changeKeyspace" | "contact" | "promote" | "gauges"
>;

export interface StandbyGauges {
  readonly isStandby: boolean;
  readonly isClosed: boolean;
  readonly isLoading: boolean;
  readonly lagMs: number;
  readonly contact: Status["contact"];
}

/** How often a standby's routers read the position for their metrics and open watches. */
const sampleEveryMs = 2_000;
const contactReadMsMax = 1_000;

/**
 * The operations of a standby (R82, ADR 52). Placement holds whether the cluster is one. The position is a
 * row of the internal keyspace, which every transaction of the replayer compares and replaces, and which a
 * promotion replaces first.
 */
export class Standby {
  readonly #options: StandbyOptions;
  #sampled: Position | undefined;
  #sampledContact: StoredContact | undefined;
  /** Defined while the position is being sampled. */
  #cancelSample: Cancel | undefined;
  #isClosed = false;

  constructor(options: StandbyOptions) {
    this.#options = options;
    options.cache.onChange(() => {
      if (this.#cancelSample === undefined) this.#sample();
    });
  }

  /** The lag counts from the last position that was read, so it also grows while none can be read. */
  get gauges(): StandbyGauges {
    const { cache, clock } = this.#options;
    const { phase, time } = (cache.isStandby ? this.#sampled : undefined) ?? {};
    const lagMs = phase === "promoted" || time === undefined ? 0 : lagMsOf(time, clock.wallMicros());
    const isFollowed = phase === "loading" || phase === "following";
    const contact = isFollowed ? contactView(this.#sampledContact, clock.wallMicros()) : undefined;
    return {
      isStandby: cache.isStandby,
      isClosed: cache.isClusterClosed,
      isLoading: phase === "loading",
      lagMs,
      contact,
    };
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelSample?.();
  }

  status(timeoutMs: number, done: Done<Status>): void {
    run(this.#status(new Calls(this.#options, timeoutMs)), done);
  }

  /** Makes the cluster a standby, and waits until all live nodes and routers reject writes. Repeatable. */
  enter(request: ApiType<"NewStandby">, timeoutMs: number, done: Done<Status>): void {
    run(this.#enter(new Calls(this.#options, timeoutMs), request), done);
  }

  /**
   * Applies the changes and the new position in one transaction. Fails with `conflict` at another position.
   */
  apply(changes: StandbyChanges, timeoutMs: number, done: Done<Advanced>): void {
    run(this.#apply(new Calls(this.#options, timeoutMs), changes), done);
  }

  /** Deletes or creates a keyspace for the replayer, unless that is done already. */
  changeKeyspace(request: ApiType<"StandbyKeyspace">, timeoutMs: number, done: Done<Advanced>): void {
    run(this.#changeKeyspace(new Calls(this.#options, timeoutMs), request), done);
  }

  /** Records a report of the position's replayer. Fails with `conflict` for any other. */
  contact(report: ApiType<"ReplayerReport">, timeoutMs: number, done: Done<Advanced>): void {
    run(this.#contact(new Calls(this.#options, timeoutMs), report), done);
  }

  /** Shuts out the replayer, and waits until all live nodes and routers accept writes. Repeatable. */
  promote(request: ApiType<"Promotion">, timeoutMs: number, done: Done<Status>): void {
    run(this.#promote(new Calls(this.#options, timeoutMs), request), done);
  }

  *#status(calls: Calls): Procedure<Status> {
    const { on, serial } = (yield* admin(calls, "standby.get", {})) as { on: boolean; serial: number };
    // A read would create the internal keyspace in a cluster that needs none.
    const { revision, position: stored } = serial === 0 ? noPosition : yield* this.#readPosition(calls);
    // A recovery can lose the row, and without one a replayer could overwrite the promoted cluster.
    const promoted: Position = { id: `promoted${serial}`, serial, phase: "promoted" };
    const position = stored ?? (on || serial === 0 ? undefined : promoted);
    const phase = position?.serial === serial ? position.phase : "read_only";
    const state = !on ? "primary" : phase === "promoted" ? "promoting" : phase;
    const storedContact = yield* this.#readContact(calls, position);
    const time = this.#options.clock.wallMicros();
    const applied = state === "following" ? position?.time : undefined;
    const contact = contactView(storedContact, time);
    const warning = applied === undefined ? undefined : warningOf(contact);
    return {
      state,
      ...(this.#options.cache.isClusterClosed ? { closed: true } : {}),
      serial,
      time,
      ...(applied === undefined ? {} : { lag_ms: lagMsOf(applied, time) }),
      revision,
      ...(position === undefined ? {} : { position }),
      ...(contact === undefined ? {} : { contact }),
      ...(warning === undefined ? {} : { warning }),
    };
  }

  *#enter(calls: Calls, request: ApiType<"NewStandby">): Procedure<Status> {
    yield* admin(calls, "standby.set", { ...request, on: true });
    return yield* afterChange(this.#status(calls));
  }

  *#apply(calls: Calls, changes: StandbyChanges): Procedure<Advanced> {
    if (!this.#options.cache.isStandby) throw rejection("conflict", notStandbyText);
    const revision = yield* advance(calls, changes);
    if (revision === undefined) throw rejection("conflict", movedText);
    return { revision };
  }

  *#contact(calls: Calls, report: ApiType<"ReplayerReport">): Procedure<Advanced> {
    const { cache, clock } = this.#options;
    if (!cache.isStandby) throw rejection("conflict", notStandbyText);
    const time = clock.wallMicros();
    const { revision, position } = yield* this.#readPosition(calls);
    if (position?.follower !== report.follower) throw rejection("conflict", movedText);
    yield* writeContact(calls, { ...report, time });
    return { revision };
  }

  /**
   * The row may be in another shard than the position, and a promotion must not depend on that one. The
   * reports of a replayer's predecessor must not count.
   */
  *#readContact(calls: Calls, position: Position | undefined): Procedure<StoredContact | undefined> {
    if (position?.follower === undefined) return undefined;
    const timeoutMs = Math.min(contactReadMsMax, calls.leftMs / 4);
    const contact = yield* attempt(readContact(new Calls(this.#options, timeoutMs)));
    if (contact === undefined || isFailure(contact)) return undefined;
    return contact.follower === position.follower ? contact : undefined;
  }

  *#changeKeyspace(calls: Calls, request: ApiType<"StandbyKeyspace">): Procedure<Advanced> {
    const { revision, create, delete: name } = request;
    const { cache } = this.#options;
    // The id is taken before the position is compared, so it is not that of a later replayer's keyspace.
    const id = name === undefined ? undefined : cache.keyspace(name)?.descriptor.id;
    const status = yield* this.#status(calls);
    if (status.state !== "loading" && status.state !== "following")
      throw rejection("conflict", "the cluster follows no archive");
    if (status.revision !== revision) throw rejection("conflict", movedText);
    const existing = yield* calls.keyspaces();
    const condition = { standby_serial: status.serial };
    if (create !== undefined && !existing.includes(create.name))
      yield* admin(calls, "keyspaces.create", { ...create, ...condition });
    if (name !== undefined && existing.includes(name)) {
      cache.refresh();
      if (id === undefined) throw rejection("unavailable", `this node does not know keyspace ${name} yet`);
      yield* admin(calls, "keyspaces.delete", { name, keyspace_id: id, ...condition });
    }
    return { revision };
  }

  *#promote(calls: Calls, request: ApiType<"Promotion">): Procedure<Status> {
    const before = yield* this.#markPromoted(calls, request);
    yield* afterChange(admin(calls, "standby.set", { on: false, serial: before.serial }));
    const status = yield* afterChange(this.#status(calls));
    const warning = before.warning ?? shortfallOf(status.position?.time, before.contact);
    return warning === undefined ? status : { ...status, warning };
  }

  /** Replaces the position, so that no transaction of the replayer can commit afterwards. */
  *#markPromoted(calls: Calls, { force = false, until }: ApiType<"Promotion">): Procedure<Status> {
    const status = yield* this.#status(calls);
    const { state, serial } = status;
    if (serial === 0) throw rejection("conflict", notStandbyText);
    if (state === "primary" || state === "promoting") return status;
    const obstacle = state === "following" && !force ? promotionObstacle(status, until) : undefined;
    if (obstacle !== undefined) throw rejection("conflict", `${obstacle}; or promote it anyway with force`);
    for (let { revision, position } = status; ; { revision, position } = yield* this.#readPosition(calls)) {
      if (position !== undefined && position.serial > serial) throw rejection("conflict", movedText);
      const current = position?.serial === serial ? position : undefined;
      if (current?.phase === "promoted") return status;
      if (current?.phase === "loading" && !force) throw rejection("conflict", loadingText);
      const { archive, time } = current?.phase === "following" ? current : ({} as Partial<Position>);
      const promoted: Position = {
        id: this.#options.random.hex(4),
        serial,
        phase: "promoted",
        ...(archive === undefined || time === undefined ? {} : { archive, time }),
      };
      if ((yield* advance(calls, { revision, position: promoted, ops: [] })) !== undefined) return status;
    }
  }

  *#readPosition(calls: Calls): Procedure<PositionRow> {
    const row = yield* calls.read(standbyPositionKey);
    if (row === undefined) return noPosition;
    return { revision: row.revision, position: positionIn(row, this.#options.cache) };
  }

  #sample(): void {
    const { cache, clock } = this.#options;
    this.#cancelSample = undefined;
    if (this.#isClosed || !cache.isStandby || cache.keyspace(systemKeyspace) === undefined) return;
    this.#cancelSample = clock.after(sampleEveryMs, () => this.#sample());
    run(this.#readSample(new Calls(this.#options, sampleEveryMs)), () => {});
  }

  *#readSample(calls: Calls): Procedure<void> {
    const { position } = yield* this.#readPosition(calls);
    this.#sampled = position;
    if (position?.phase === "loading") this.#options.interruptWatches(standbyLoadingText);
    this.#sampledContact = yield* this.#readContact(calls, position);
  }
}

const notStandbyText = "this cluster is not a standby";
const movedText = "the standby's position has changed";
const loadingText =
  "the standby is loading, so its data is no state of the source: wait, or promote it anyway with force";

interface PositionRow {
  readonly revision: number;
  readonly position?: Position;
}

const noPosition: PositionRow = { revision: 0 };

/** @returns the new revision of the position, or undefined if it did not have the expected one */
function* advance(calls: Calls, { revision, position, ops }: StandbyChanges): Procedure<number | undefined> {
  const row = { keyspace: systemKeyspace, key: standbyPositionKey };
  const value = Buffer.from(JSON.stringify(position));
  const result = yield* calls.execute({
    if: [{ kind: "revision", ...row, revision }],
    then: [{ kind: "put", ...row, value, contentType: "application/json" }, ...ops],
  });
  if (result.kind === "aborted")
    throw rejection(result.rejection.reason, `a shard rejected operation ${result.index}`);
  const [put] = result.results;
  return put?.kind === "put" ? put.revision : undefined;
}

function* admin(calls: Calls, operation: string, parameters: Record<string, unknown>): Procedure<unknown> {
  const timeoutMs = calls.timeoutMs();
  const result = yield* wait<AdminOutcome>((done) =>
    calls.backend.admin({ operation, parameters }, timeoutMs, done),
  );
  if (result.kind === "ok") return result.body;
  throw failed(result.code, result.detail, result.outcome ?? "not_applied");
}

/** Runs a step that follows a change, so that its failure does not report that nothing was applied (R24). */
function* afterChange<Result>(step: Procedure<Result>): Procedure<Result> {
  try {
    return yield* step;
  } catch (error) {
    if (!(error instanceof ProcedureFailure)) throw error;
    throw failed(error.failure.code, error.failure.detail, "unknown");
  }
}

function failed(code: Code, detail: string, outcome: "not_applied" | "unknown"): ProcedureFailure {
  return new ProcedureFailure({ kind: "failed", code, detail, outcome, attempts: 0 });
}

function lagMsOf(appliedMicros: number, nowMicros: number): number {
  return Math.max(0, Math.round((nowMicros - appliedMicros) / 1000));
}
