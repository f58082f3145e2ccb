import { describe, expect, it } from "vitest";
import {
  type CommitResponse,
  type CommitStep,
  emptyTxn,
  encodeCommitResponse,
  noBytes,
  type Route,
  systemKeyspace,
} from "#proto";
import type { Responded } from "../../core/calls/write-call.ts";
import type { Failure, TxnOutcome } from "../../core/outcome.ts";
import { KeyspaceRoutes } from "../../core/routes/keyspace-routes.ts";
import type { TxnRequest } from "../../core/txn-request.ts";
import { Fixture, keyspace, respondToWrite, shard, table } from "../../testing/fixture.ts";
import type { StepResult } from "./step-sender.ts";
import { failedVote } from "./tally.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text);
const ordered = { ...keyspace, id: 2, name: "ordered", partition: "range" } as const;
const keyspaces = [keyspace, ordered];
const rangeShard = (id: number, start: string, end: string): Route => ({
  shard: shard(id, 0, 0, { keyspace: ordered.id, start: bytes(start), end: bytes(end) }),
  leader: 2,
});
const routes = [rangeShard(1, "", "h"), rangeShard(2, "h", "p"), rangeShard(3, "p", "")];

const deletes = (...keys: string[]): TxnRequest => ({
  ...emptyTxn,
  then: keys.map((key) => ({ kind: "delete", key: bytes(key) })),
});
const counting = (start: string, end: string, count: number): TxnRequest => ({
  ...deletes("a"),
  counts: [{ start: bytes(start), end: bytes(end), count }],
});
/** Its home is in `default`, so it claims its idempotency key at "a" first. */
const twoKeyspaces: TxnRequest = {
  ...emptyTxn,
  then: [...deletes("a").then, { kind: "delete", keyspace: "default", key: bytes("b") }],
};

const responded = (response: Responded["response"], replayed = false): StepResult => ({
  kind: "responded",
  clockMicros: 0,
  response,
  replayed,
  attempts: 1,
});
const failed = (code: Failure["code"], outcome: Failure["outcome"] & string): Failure => ({
  kind: "failed",
  code,
  detail: "scripted",
  outcome,
  attempts: 1,
});
const voted = responded({ ...failedVote, kind: "voted", holds: true, isLocked: true, counts: [] });
const locked = responded({ kind: "locked" });
const deleted = { kind: "deleted", deleted: true, revision: 5 } as const;

/** A router whose commit steps wait until the test responds to them. */
class Coordination extends Fixture {
  readonly steps: { readonly step: CommitStep; readonly done: (result: StepResult) => void }[] = [];
  outcome: TxnOutcome | undefined;

  constructor(known: readonly Route[] = routes) {
    super([], { self: 2 });
    this.cache.applyTable(table(1, [...known, { shard: shard(7, 0, 256), leader: 2 }], { keyspaces }));
    this.router.transactions.sender.send = (_target, step, _timeoutMs, done) => {
      this.steps.push({ step, done });
    };
  }

  execute(txn: TxnRequest, { timeoutMs = 1_000, id = undefined as string | undefined } = {}): this {
    this.router.execute({ keyspace: ordered.name, txn, id, timeoutMs }, (outcome) => {
      expect(this.outcome).toBeUndefined();
      this.outcome = outcome;
    });
    return this;
  }

  /** Responds to the oldest step, which must be of this kind. */
  respond(kind: CommitStep["kind"], result: StepResult): this {
    const next = this.steps.shift();
    expect(next?.step.kind).toBe(kind);
    next?.done(result);
    return this;
  }

  /** Commits a transaction of the home and shard 2. The home has the first operation. */
  commit(): this {
    const { txnId } = this.waiting[0] as { txnId: string };
    const parts = [{ keyspace: ordered.id, key: bytes("k") }];
    const receipt = { at: [0], results: [deleted] };
    const decided = { kind: "decided", txnId, succeeded: true, verdict: "then", parts, receipt } as const;
    return this.respond("prepare", voted).respond("decide", responded(decided));
  }

  get waiting(): CommitStep[] {
    return this.steps.map(({ step }) => step);
  }
}

describe("a try", () => {
  it("R48: aborts a part whose vote arrives after another part was rejected", () => {
    const c = new Coordination().execute(deletes("a", "k", "x"));
    c.respond("prepare", failed("unavailable", "not_applied")).respond("prepare", voted);
    expect(c.outcome).toMatchObject({ code: "unavailable", outcome: "not_applied" });
    expect(c.waiting).toMatchObject([{ kind: "finish", verdict: "abort" }]);
  });

  it("sends no further prepare after one has failed at once", () => {
    const c = new Coordination();
    const sent: string[] = [];
    c.router.transactions.sender.send = (_target, { kind }, _timeoutMs, done) => {
      sent.push(kind);
      done(failed("unavailable", "not_applied"));
    };
    expect(c.execute(deletes("a", "k", "x")).outcome).toMatchObject({ outcome: "not_applied" });
    expect(sent).toEqual(["prepare"]);
  });

  it("aborts its parts if the counted ranges exceed the read limit", () => {
    const c = new Coordination().execute(counting("a", "k", 0)).respond("prepare", voted);
    c.respond("decide", responded({ kind: "read_limit" }));
    expect(c.outcome).toMatchObject({ code: "request_too_large", outcome: "not_applied" });
    expect(c.waiting).toMatchObject([{ kind: "finish", verdict: "abort" }]);
  });

  it("R48: keeps its locks after a response that a decide cannot have", () => {
    const c = new Coordination().execute(deletes("a", "k")).respond("prepare", voted);
    c.respond("decide", responded({ kind: "forgotten" }));
    expect(c.outcome).toMatchObject({ code: "internal", outcome: "unknown" });
    expect(c.waiting).toEqual([]);
  });

  it("leaves the whole count of a range to the home if a vote has none", () => {
    const c = new Coordination().execute(counting("", "k", 3)).respond("prepare", voted);
    expect(c.waiting).toMatchObject([{ part: { ranges: [{ start: Uint8Array.of(0), count: 3 }] } }]);
  });

  it("sends no range that ends at the lowest key", () => {
    const c = new Coordination().execute(counting("", "\0", 0));
    expect(c.waiting).toMatchObject([{ kind: "decide", votes: { holds: true }, part: { ranges: [] } }]);
  });
});

describe("between tries", () => {
  it.each([deletes("a", "k"), counting("a", "z", 0)])("waits for a missing route (%#)", (txn) => {
    const c = new Coordination(routes.filter(({ shard }) => shard.id !== 2)).execute(txn);
    expect(c.waiting).toEqual([]);
    c.cache.applyTable(table(2, routes, { keyspaces }));
    c.clock.advance(10);
    expect(c.waiting[0]).toMatchObject({ kind: "prepare" });
  });

  it("fails if a keyspace has been deleted", () => {
    const c = new Coordination().execute(deletes("a", "k")).respond("prepare", locked);
    c.cache.applyTable(table(2, []));
    c.clock.advance(10);
    expect(c.outcome).toMatchObject({ code: "no_such_keyspace", outcome: "not_applied" });
  });

  it("fails if the router closes", () => {
    const c = new Coordination().execute(deletes("a", "k", "x")).respond("prepare", locked);
    c.router.close();
    expect(c.outcome).toMatchObject({ detail: "this node is shutting down", outcome: "not_applied" });
    expect(c.router.inFlight).toBe(0);
  });

  it("names the unavailable home of a lock that outlasts the request", () => {
    const holder = { home: { keyspace: ordered.id, key: bytes("x") }, isStalled: true };
    const c = new Coordination().execute(deletes("a", "k"), { timeoutMs: 20 });
    c.respond("prepare", responded({ kind: "locked", holder }));
    const detail = expect.stringContaining("shard 3, which is unavailable");
    expect(c.outcome).toMatchObject({ code: "contention", detail, outcome: "not_applied" });
  });
});

describe("after the decision", () => {
  it.each([{}, { receipt: { at: [], results: [deleted] } }])(
    "R48: a missing result is unknown (%#)",
    (rest) => {
      const c = new Coordination().execute(deletes("a", "k")).commit();
      c.respond("finish", responded({ kind: "finished", ...rest }));
      const detail = "the transaction is committed, but results are missing: they have expired";
      expect(c.outcome).toMatchObject({ code: "timeout", detail, outcome: "unknown" });
    },
  );

  it("R50: forgets every record, also beyond one full batch", () => {
    const c = new Coordination();
    const home = { keyspace: new KeyspaceRoutes(keyspace), key: noBytes };
    for (let i = 0; i < 501; i++) c.router.transactions.sender.forget(home, `t${i}`);
    c.clock.advance(500);
    expect(c.waiting).toMatchObject([{ txnIds: { length: 500 } }, { txnIds: ["t500"] }]);
  });
});

describe("R70: the claim of an idempotency key", () => {
  const unrecorded = responded({ kind: "read_limit" });
  const lost = failed("timeout", "unknown");
  const claiming = (): Coordination => new Coordination().execute(twoKeyspaces, { id: "once" });

  it("fails as not applied if the home cannot be checked for a record", () => {
    const c = claiming().respond("decide", lost);
    expect([c.outcome, c.waiting]).toMatchObject([{ code: "unavailable", outcome: "not_applied" }, []]);
  });

  it("is not needed without a data key", () => {
    const c = new Coordination();
    const internal = { ...ordered, name: systemKeyspace };
    c.cache.applyTable(table(2, routes, { keyspaces: [keyspace, internal] }));
    c.router.execute(
      { keyspace: systemKeyspace, txn: deletes("a", "k"), id: "once", timeoutMs: 100 },
      () => {},
    );
    expect(c.waiting).toMatchObject([{ kind: "prepare" }]);
  });

  it("does not run after a replayed claim until the derived key has been checked", () => {
    const replay = { kind: "applied", succeeded: true, results: [], replayed: true, attempts: 1 } as const;
    const c = claiming().respond("decide", unrecorded).respond("decide", replay).respond("prepare", voted);
    expect(c.waiting).toMatchObject([{ kind: "finish", verdict: "abort" }, { txnId: "look-up" }]);
    c.respond("finish", responded({ kind: "finished" })).respond("decide", lost);
    expect([c.outcome, c.waiting]).toMatchObject([{ code: "unavailable", attempts: 4 }, []]);
  });

  it("holds the decide back while the claim has no response, and aborts the parts if it fails", () => {
    const c = claiming().respond("decide", unrecorded);
    const claim = c.steps.shift();
    expect(c.respond("prepare", voted).waiting).toEqual([]);
    claim?.done(lost);
    expect(c.outcome).toMatchObject({ code: "unavailable", outcome: "not_applied" });
    expect(c.waiting).toMatchObject([{ kind: "finish", verdict: "abort" }]);
  });
});

describe("the resolver", () => {
  it("has no verdict for a home in an unknown keyspace, and finishes a record without parts", () => {
    const c = new Coordination();
    const results: unknown[] = [];
    const home = { keyspace: 99, key: noBytes };
    c.router.resolver.resolve({ txnId: "t", ticket: 2, home }, (verdict) => results.push(verdict));
    c.router.resolver.finishParts({ txnId: "t", verdict: "then", parts: [] }, (all) => results.push(all));
    expect([results, c.waiting]).toEqual([[undefined, true], []]);
  });
});

describe("a transaction of one cached shard", () => {
  const evaluated = (response: CommitResponse) =>
    ({ kind: "evaluated", revision: 5, response: encodeCommitResponse(response), replayed: false }) as const;

  it("R46: runs by two-phase commit if the shard has split", () => {
    const c = new Coordination().execute(deletes("a", "b"));
    respondToWrite(c.writes[0], evaluated({ kind: "cross_shard" }));
    expect([c.waiting, c.router.inFlight]).toMatchObject([[{ kind: "decide" }], 1]);
  });

  it("has an unknown outcome after a response that it cannot have", () => {
    const c = new Coordination().execute(deletes("a", "b"));
    respondToWrite(c.writes[0], evaluated({ kind: "forgotten" }));
    expect(c.outcome).toMatchObject({ code: "internal", outcome: "unknown" });
  });
});
