import { describe, expect, it } from "vitest";
import {
  type CommitResponse,
  type CommitStep,
  commandTxn,
  decodeCommitStep,
  emptyTxn,
  encodeCommitResponse,
  extents,
  type Resolution,
  requestHeaderBytes,
  systemKeyspace,
} from "#proto";
import { provenanceOf, type TxnRequest } from "../../core/txn-request.ts";
import { Fixture, keyspace, respondToWrite, shard, table } from "../../testing/fixture.ts";
import { failedVote } from "./tally.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text);
const ordered = { ...keyspace, id: 2, name: "ordered", partition: "range" } as const;
const routes = ["", "h", "p"].map((start, i, starts) => ({
  shard: shard(i + 1, 0, 0, { keyspace: ordered.id, start: bytes(start), end: bytes(starts[i + 1] ?? "") }),
  leader: 2,
}));
const remove = (key: string, name?: string): TxnRequest["then"][number] => ({
  kind: "delete",
  key: bytes(key),
  ...(name === undefined ? {} : { keyspace: name }),
});
const attribution = { by: "ada", action: "" };
const vote = { ...failedVote, kind: "voted", holds: true, isLocked: true, counts: [] } as const;
const parts = ["k", "x"].map((key) => ({ keyspace: ordered.id, key: bytes(key) }));

/** A router whose steps pass through the encodings of a write and its response. */
class Steps extends Fixture {
  #responded = 0;

  constructor() {
    super([], { self: 2 });
    this.cache.applyTable(table(1, routes, { keyspaces: [ordered] }));
  }

  execute(): this {
    const txn = { ...emptyTxn, then: ["a", "k", "x"].map((key) => remove(key)) };
    this.router.execute({ keyspace: ordered.name, txn, attribution, timeoutMs: 1_000 }, () => {});
    return this;
  }

  get waiting(): CommitStep[] {
    return this.writes
      .slice(this.#responded)
      .map(({ body }) => decodeCommitStep(commandTxn(body.subarray(requestHeaderBytes))));
  }

  respond(response: CommitResponse, clockMicros = 0): this {
    const encoded = encodeCommitResponse(response);
    const result = { kind: "evaluated", revision: 1, replayed: false, response: encoded } as const;
    respondToWrite(this.writes[this.#responded++], result, clockMicros);
    return this;
  }
}

describe("R75: a router", () => {
  it.each([
    [700, 300],
    [300, 700],
  ])("passes the highest clock of the votes %i and %i to the home", (first, second) => {
    const steps = new Steps().execute();
    const provenance = { ...attribution, extent: 1 };
    expect(steps.waiting).toMatchObject([{ provenance }, { provenance }]);
    steps.respond(vote, first).respond(vote, second);
    expect(steps.waiting).toMatchObject([{ kind: "decide", provenance, votedMicros: 700 }]);
  });

  it("passes the home's choice to every part, also if it replays the decision of another try", () => {
    const steps = new Steps().execute().respond(vote).respond(vote);
    const receipt = { at: [], results: [] };
    const decided = { txnId: "other", succeeded: true, verdict: "then", parts, receipt } as const;
    steps.respond({ kind: "decided", ...decided, commitMicros: 900 });
    const finishes = steps.waiting.filter((step) => "txnId" in step && step.txnId === "other");
    expect(finishes).toMatchObject(parts.map(() => ({ kind: "finish", commitMicros: 900 })));
  });

  it("R50: passes the commit time on for a leader that settles a part or a commit record", () => {
    const steps = new Steps();
    const { resolver } = steps.router;
    let resolution: Resolution | undefined;
    resolver.resolve({ txnId: "t", ticket: 2, home: { keyspace: ordered.id, key: bytes("a") } }, (found) => {
      resolution = found;
    });
    steps.respond({ kind: "resolved", verdict: "else", commitMicros: 900 });
    expect(resolution).toMatchObject({ verdict: "else", commitMicros: 900 });
    resolver.finishParts({ txnId: "t", verdict: "else", commitMicros: 900, parts }, () => {});
    expect(steps.waiting).toMatchObject(parts.map(() => ({ kind: "finish", commitMicros: 900 })));
  });
});

it.each<[string, Partial<TxnRequest>, number]>([
  ["both branches", { then: [remove("a/1")], else: [remove("a/2")] }, 3],
  ["no read", { then: [remove("a/1"), { kind: "get", key: bytes("b"), keyspace: "other" }] }, extents.oneKey],
  ["no row of a lease", { then: [remove("a/1"), remove("b", systemKeyspace)] }, extents.oneKey],
  ["other keyspaces", { then: [remove("a/1"), remove("a/1", "other")] }, extents.severalKeyspaces],
])("the extent of a transaction covers %s", (_, txn, extent) => {
  expect(provenanceOf({ ...emptyTxn, ...txn }, "own")).toEqual({ by: "", action: "", extent });
});
