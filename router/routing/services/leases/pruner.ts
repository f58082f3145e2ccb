import {
  decodeMember,
  encodeMember,
  type LeaseId,
  type LeaseMember,
  latin1Of,
  leaseRowKey,
  type TxnResult,
} from "#proto";
import { invariant, type StepLimits, StepTimeout } from "#runtime";
import {
  all,
  attempt,
  isFailure,
  orFail,
  type Procedure,
  ProcedureFailure,
  run,
  timed,
} from "../../core/procedure.ts";
import { Calls, type LeaseBackend, type LeaseReads } from "./calls.ts";
import { type CheckedMember, checkMember, readMembers } from "./members.ts";
import { NamedQueues } from "./named-queues.ts";
import type { SharedReads } from "./shared-reads.ts";

/** The members to check: one that is known to have left, or all of them for a caller that waits. */
type Request = { readonly lease: LeaseId } & (
  | { readonly kind: "one"; readonly member: LeaseMember }
  | { readonly kind: "all"; readonly done: () => void }
);

/** Leases that are pruned at once, for each kind of request. */
const runningMax = 64;
/** Reported members that wait. Further reports are dropped, which only leaves their keys listed. */
const reportsMax = 65_536;
const readLimits: StepLimits = { name: "a read of the pruning", firstMs: 1_000, maxMs: 9_000 };
const writeLimits: StepLimits = { name: "the write of the pruning", firstMs: 2_000, maxMs: 18_000 };
/** A removal fails if one of its keys is attached again meanwhile, and is then repeated with the others. */
const triesMax = 3;

/** Removes detached keys from a lease's list, so that they neither fill it nor delay its cleanup. */
export class Pruner {
  readonly #backend: LeaseBackend;
  readonly #reads: LeaseReads;
  readonly #writeTimeout: StepTimeout;
  readonly #queues: Readonly<Record<Request["kind"], NamedQueues<Request>>>;
  #reports = 0;

  constructor(backend: LeaseBackend, reads: SharedReads) {
    this.#backend = backend;
    this.#reads = lengthening(reads, new StepTimeout(backend.clock, readLimits));
    this.#writeTimeout = new StepTimeout(backend.clock, writeLimits);
    const queues = (): NamedQueues<Request> =>
      new NamedQueues(backend.clock, {
        perQueueMax: 1,
        totalMax: runningMax,
        take: ({ length }) => length,
        run: (requests, release) => this.#serve(requests, release),
      });
    this.#queues = { one: queues(), all: queues() };
  }

  /** Reports a key that has left its lease. Only queues it, so it may be called while an entry is applied. */
  memberLeft(lease: LeaseId, member: LeaseMember): void {
    if (this.#reports >= reportsMax) return;
    this.#reports += 1;
    this.#queues.one.add(lease, { kind: "one", lease, member });
  }

  /** Checks all members after this call, and calls `done` even after a failure. Callers share the work. */
  prune(lease: LeaseId, done: () => void): void {
    this.#queues.all.add(lease, { kind: "all", lease, done });
  }

  #serve(requests: readonly [Request, ...Request[]], release: () => void): void {
    const [{ lease, kind }] = requests;
    const reported = requests.flatMap((one) =>
      one.kind === "one" ? latin1Of(encodeMember(one.member)) : [],
    );
    this.#reports -= reported.length;
    invariant(this.#reports >= 0, "each reported member is served once");
    run(this.#prune(lease, kind === "one" ? new Set(reported) : undefined), () => {
      release();
      for (const request of requests) if (request.kind === "all") request.done();
    });
  }

  /**
   * The transaction checks the keys again, because one that was attached again meanwhile must stay listed
   * (R61).
   * @param only - the members to check; default: all
   */
  *#prune(lease: LeaseId, only: ReadonlySet<string> | undefined): Procedure {
    const key = leaseRowKey("members", lease);
    for (let tries = 0; tries < triesMax; tries++) {
      const list = yield* readMembers(this.#reads, lease);
      if (list === undefined) return;
      const members = list.members.filter((member) => only?.has(latin1Of(member)) ?? true);
      const checked = yield* all(members.map((member) => this.#check(lease, decodeMember(member))));
      const removed = checked.filter(({ state }) => state !== "attached");
      if (removed.length === 0) return;
      const conditions = removed.map(({ state, keyspace, key: memberKey }) =>
        state === "stale"
          ? ({ kind: "detached", keyspace, key: memberKey, lease } as const)
          : // The keyspace may be created again, and the key attached again.
            ({ kind: "revision", key, revision: list.revision } as const),
      );
      const ops = [{ kind: "members", key, add: [], remove: removed.map(encodeMember) } as const];
      const write = (limitMs: number): Procedure<TxnResult> =>
        new Calls(this.#backend, limitMs).execute({ if: conditions, then: ops });
      const result = yield* attempt(timed(this.#writeTimeout, write));
      if (isFailure(result) && result.code === "request_too_large" && removed.length > 1)
        return yield* this.#pruneInHalves(lease, removed);
      if (orFail(result).succeeded) return;
    }
  }

  /** Each condition loads a value, and a shard limits their sum (R115). */
  *#pruneInHalves(lease: LeaseId, members: readonly LeaseMember[]): Procedure {
    const names = members.map((member) => latin1Of(encodeMember(member)));
    const half = Math.ceil(names.length / 2);
    yield* this.#prune(lease, new Set(names.slice(0, half)));
    yield* this.#prune(lease, new Set(names.slice(half)));
  }

  /** A key that cannot be read stays listed, and does not keep the others from being removed. */
  *#check(lease: LeaseId, member: LeaseMember): Procedure<CheckedMember> {
    try {
      return yield* checkMember(this.#reads, lease, member);
    } catch (error) {
      if (error instanceof ProcedureFailure) return { ...member, state: "attached" };
      throw error;
    }
  }
}

function lengthening(reads: SharedReads, timeout: StepTimeout): LeaseReads {
  return {
    read: (key, keyspace) => timed(timeout, (limitMs) => reads.within(limitMs).read(key, keyspace)),
    keyspaces: () => timed(timeout, (limitMs) => reads.within(limitMs).keyspaces()),
  };
}
