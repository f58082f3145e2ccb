// @module-tag slow
/** Large reads and range deletes through a whole cluster (R90). */
import { once } from "node:events";
import { connect } from "node:net";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { type ApiType, operationTags } from "#proto";
import type { RangeDeleteOutcome } from "#router/routing";
import type { TestCluster } from "../testing/cluster.ts";
import { TokenCluster } from "../testing/token-cluster.ts";
import { bytes, of } from "../testing/txn-cluster.ts";

const numbered = (prefix: string, length: number): string[] =>
  Array.from({ length }, (_, i) => `${prefix}${1_000 + i}`);
const rangeOf = (folder: string) => ({ start: bytes(`${folder}/`), end: bytes(`${folder}0`) });
/** They have 1 MiB together, in the only shard of the keyspace `large`. */
const largeKeys = numbered("k/", 8);
let cluster: TokenCluster;
let url: string;

function putAll(keys: readonly string[], value: Uint8Array = bytes("v"), keyspace = "default"): void {
  const puts = keys.map((key) => ({ kind: "put", key: bytes(key), value, contentType: "" }) as const);
  expect(cluster.execute(of(...puts), { keyspace })).toMatchObject({ kind: "applied" });
}

/** Counts the slices that the leaders propose from now on. */
function countSlices({ nodes }: TestCluster): () => number {
  const spies = [...nodes.values()].map(({ host }) => vi.spyOn(host, "propose").mockClear());
  return () =>
    spies.flatMap(({ mock }) => mock.calls).filter(([, [tag]]) => tag === operationTags.slice).length;
}

beforeAll(async () => {
  cluster = new TokenCluster("hash");
  url = await cluster.listen();
  cluster.admin("keyspaces.create", { name: "large", partition: "range", shards: 1 });
  putAll(largeKeys, Buffer.alloc(128 * 1024, "v"), "large");
});
afterAll(() => cluster.close());

it("R90: large batches of gets take turns, and all are served", async () => {
  const { router } = cluster.front;
  const ops = largeKeys.map((key) => ({ get: { key } }));
  const headers = { host: "localhost", "content-type": "application/json" };
  const request = {
    method: "POST",
    url: "/v1/ks/large/batch",
    headers,
    payload: JSON.stringify({ ops }),
  } as const;
  const burst = async (length: number): Promise<number> => {
    const arrivals = vi.spyOn(router.largeReads, "admitIfLarge").mockClear();
    const readsBefore = router.stats.reads;
    const responses = Promise.all(Array.from({ length }, () => cluster.server?.inject(request)));
    // The virtual clock stands still, so no batch ends meanwhile.
    await vi.waitFor(() => expect(arrivals).toHaveBeenCalledTimes(length), { interval: 1, timeout: 20_000 });
    const started = (router.stats.reads - readsBefore) / largeKeys.length;
    for (const response of await cluster.settled(responses))
      expect([response?.statusCode, Number(response?.body.length) > 2 ** 20]).toEqual([200, true]);
    return started;
  };
  // The first burst shows their size.
  expect([await burst(4), await burst(6)]).toEqual([4, 3]);
});

it("R90: the initial states of watches wait in a queue, and a watch that closes leaves it", () => {
  const { router } = cluster.front;
  const admit = router.largeReads.admitInitialState.bind(router.largeReads);
  const pages = { open: 0, most: 0, hasEnded: false };
  vi.spyOn(router.largeReads, "admitInitialState").mockImplementation((start) =>
    admit((permit) => {
      const release = permit.release.bind(permit);
      pages.open += 1;
      if (!pages.hasEnded) pages.most = pages.open;
      permit.release = () => {
        permit.release = release;
        pages.open -= 1;
        pages.hasEnded = true;
        release();
      };
      start(permit);
    }),
  );
  const intent = { keyspace: "large", ranges: [rangeOf("k")], values: true, initial: true };
  const watches = Array.from({ length: 10 }, () => ({ keys: 0, isReady: false, close: (): void => {} }));
  for (const watch of watches)
    router.watch(
      { ...intent, timeoutMs: 5_000 },
      {
        started: (started) => {
          watch.close = () => started.close();
        },
        event: (event) => {
          if (event.kind === "change") watch.keys += 1;
          watch.isReady ||= event.kind === "progress" && event.ready === true;
          return true;
        },
        ended: () => {},
      },
    );
  while (!pages.hasEnded && cluster.clock.step(cluster.clock.nowMs() + 1_000));
  const [closed, kept] = [watches.slice(0, 2), watches.slice(2)];
  for (const { close } of closed) close();
  cluster.until("the watches are ready", () => kept.every(({ isReady }) => isReady));
  expect(kept.map(({ keys }) => keys)).toEqual(Array(kept.length).fill(largeKeys.length));
  // More may run together once the first have shown their size.
  expect([pages.open, pages.most]).toEqual([0, 3]);
  for (const { close } of kept) close();
});

it("a short range is deleted by name, and a long one in slices, page after page", async () => {
  putAll([...numbered("few/", 20), "many", "many0"]);
  putAll(numbered("many/", 1_000));
  const slices = countSlices(cluster);
  const remove = async (query: string): Promise<ApiType<"DeletedRange">> =>
    (await cluster.send<ApiType<"DeletedRange">>(undefined, `DELETE /v1/scan?${query}`)).body;
  expect([await remove("prefix=few/"), slices()]).toEqual([{ deleted: 20, cursor: null }, 0]);
  const { router } = cluster.front;
  const deleteRange = router.deleteRange.bind(router);
  const spy = vi.spyOn(router, "deleteRange");
  spy.mockImplementation((intent, done) => deleteRange({ ...intent, sliceKeys: 32 }, done));
  let deleted = 0;
  for (let cursor: string | null = ""; cursor !== null;) {
    const page = await remove(`prefix=many/&timeout=100ms${cursor && `&cursor=${cursor}`}`);
    [deleted, cursor] = [deleted + page.deleted, page.cursor];
  }
  expect([deleted, slices() > 30]).toEqual([1_000, true]);
  expect(spy.mock.lastCall?.[0].from).toBeDefined();
  expect(cluster.values("many", "many/1999", "many0")).toEqual(["v", undefined, "v"]);
});

it.for(["default", "large"])(
  "R138: an attempt that a paused node reads after its client has left deletes nothing in %s",
  async (keyspace) => {
    const { router } = cluster.front;
    const socket = connect(Number(new URL(url).port), "127.0.0.1");
    await once(socket, "connect");
    // The client has repeated its delete through another node, and has then written this key.
    putAll(["late/1"], bytes("v"), keyspace);
    const outcome = new Promise<RangeDeleteOutcome>((resolve) => {
      const spy = vi.spyOn(router, "deleteRange").mockImplementation((intent, done) => {
        spy.mockRestore();
        router.deleteRange(intent, (result) => {
          done(result);
          resolve(result);
        });
      });
    });
    socket.write(`DELETE /v1/ks/${keyspace}/scan?prefix=late/ HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`);
    socket.destroy();
    expect(await cluster.settled(outcome)).toMatchObject({ kind: "failed", outcome: "not_applied" });
    expect((await cluster.send(undefined, `GET /v1/ks/${keyspace}/kv/late/1`)).text).toBe("v");
  },
);
