import { afterEach, beforeEach, describe, expect, it } from "vitest";
import {
  ByteWriter,
  changesMethod,
  decodeChangesResult,
  encodeChangesResult,
  joinRequestCodec,
  kvMethods,
  noBytes,
} from "#proto";
import { type Random, seededRandom, setViolationHandler, silentLogger } from "#runtime";
import type { Request } from "#transport";
import { type AssembledRouter, assembleRouter } from "../mod.ts";
import { TestCluster } from "../testing/cluster.ts";
import { damageBytes } from "./damage.ts";
import { Wiretap } from "./wiretap.ts";

const keyspace = "default";
const timeoutMs = 500;
const range = { start: noBytes, end: noBytes };
const watched = { keyspace, ranges: [range], values: true, initial: false, timeoutMs };

type Edit = (body: Uint8Array, method: number) => Uint8Array;

/** Edits a router's calls in flight. A replayed response reaches no handler, because its call has ended. */
function intercept(
  { rpc }: Pick<AssembledRouter, "rpc">,
  editResponse: Edit,
  editRequest: Edit = (body) => body,
): void {
  const send = rpc.send.bind(rpc);
  rpc.send = (to, method, request, bytes) => {
    const { onResponse, write }: Request = Object.getPrototypeOf(request);
    request.write = (target) => {
      const body = new ByteWriter();
      write.call(request, body);
      target.bytes(editRequest(body.take(), method));
    };
    request.onResponse = (message, start, end) => {
      const body = editResponse(message.subarray(start, end), method);
      onResponse.call(request, body, 0, body.length);
    };
    send(to, method, request, bytes);
  };
}

/** @param tokens - the last token of a plain and of an ordered watch */
function callEverything(
  cluster: TestCluster,
  { router }: AssembledRouter,
  random: Random,
  tokens: string[],
): void {
  const key = (): Buffer => Buffer.from(`k${random.below(30)}`);
  const put = () => ({ kind: "put", key: key(), value: key(), contentType: "" }) as const;
  const get = () => ({ kind: "get", key: key() }) as const;
  const ignore = (): void => {};
  for (const ops of [[put()], [put(), put(), get()], [get(), get()]])
    router.execute({ keyspace, txn: { if: [], then: ops, else: [], mode: "atomic" }, timeoutMs }, ignore);
  const read = { keyspace, range, timeoutMs, consistency: "linearizable", limit: 9 } as const;
  router.scan({ ...read, maxBytes: 999, reverse: random.chance(0.5), keysOnly: false }, ignore);
  router.count({ ...read, parts: undefined }, ignore);
  for (const [at, order] of [{}, { ordered: {} }].entries()) {
    const token = Buffer.from(damageBytes(Buffer.from(tokens[at] ?? "", "base64url"), random));
    const start = random.chance(0.5)
      ? { from: token.toString("base64url") }
      : { initial: random.chance(0.5) };
    router.watch(
      { ...watched, ...order, ...start },
      {
        started: (watch) => void cluster.clock.after(300, () => watch.close()),
        event: (_event, latest) => {
          tokens[at] = latest;
          return true;
        },
        ended: ignore,
      },
    );
  }
}

describe("R40, R108: no assertion fails because of", () => {
  let violations: Error[];
  beforeEach(() => {
    violations = [];
    setViolationHandler((error) => violations.push(error));
  });
  afterEach(() => {
    setViolationHandler(undefined);
    expect(violations[0]?.stack).toBeUndefined();
  });

  it("an invalid address in a subject or a message", () => {
    const cluster = new TestCluster(["n1"], { shards: 1, replicas: 1, partition: "hash" });
    const tap = new Wiretap(cluster);
    const probe = Buffer.concat([Buffer.of(1, 8, 1, 0, 0, 0, 0), joinRequestCodec.encode({ kind: "probe" })]);
    tap.send("kvorum.test.join.no!address", probe);
    tap.send("kvorum.test.1.no!address", Buffer.from("\x02\x00\x05other"));
    cluster.clock.advance(10);
    expect(cluster.any.mesh.stats.dropped.malformed).toBe(1);
    expect(cluster.any.mesh.send("no.address", "request", noBytes)).toBe("disconnected");
  });

  it("a change that precedes the position of a feed", () => {
    const cluster = new TestCluster(["n1"], { shards: 1, replicas: 1, partition: "range" });
    let passed = 0;
    intercept(cluster.any, (body, method) => {
      const result = method === changesMethod ? decodeChangesResult(body) : undefined;
      if (result?.kind !== "changes" || result.changes.length === 0) return body;
      const changes = passed === 0 ? [] : result.changes.map((change) => ({ ...change, revision: passed }));
      passed = result.upTo;
      return encodeChangesResult({ ...result, changes });
    });
    cluster.any.router.watch(watched, { started: () => {}, event: () => true, ended: () => {} });
    for (const key of "abc") {
      cluster.clock.advance(200);
      cluster.put(key);
    }
    expect(passed).toBeGreaterThan(0);
  });

  // Seed 15 scans with a wrong number of hash slots.
  const seeds = Array.from({ length: Number(process.env["SEEDS"] ?? 2) }, (_, at) => at + 15);
  it.each(seeds)("damaged responses, reads and watch tokens (seed %i)", { tags: ["slow"] }, (seed) => {
    const random = seededRandom(`calls ${seed}`);
    const partition = seed % 2 === 0 ? "range" : "hash";
    const cluster = new TestCluster(["n1"], { shards: 3, replicas: 1, partition });
    // A node's calls to itself take no virtual time, so their retries would never reach a deadline.
    const options = { cluster: "test", wire: cluster.network.wire("r"), clock: cluster.clock, random };
    const caller = cluster.wait<AssembledRouter>("the router has joined", (done) =>
      assembleRouter({ ...options, logger: silentLogger }, done),
    );
    const sometimes = (body: Uint8Array) => (random.chance(0.1) ? damageBytes(body, random) : body);
    intercept(caller, sometimes, (body, method) => (method === kvMethods.write ? body : sometimes(body)));
    const tokens: string[] = [];
    for (let round = 0; round < (tokens.length === 2 ? 100 : 400); round++) {
      if (round === 50) cluster.admin("shards.split", { id: 1, ...(partition === "range" && { at: "k2" }) });
      callEverything(cluster, caller, random, tokens);
      cluster.clock.advance(40);
    }
    expect(tokens).toHaveLength(2);
    expect(caller.router.stats.malformed).toBeGreaterThan(0);
  });
});
