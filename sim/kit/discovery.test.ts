import { expect, it, vi } from "vitest";
import { Kvorum } from "#client";
import { seededRandom } from "#runtime";
import { startTestCluster } from "./mod.ts";
import type { Cluster } from "./test-cluster.ts";

it("R123: a client that was given one node outlives that node", async () => {
  await using cluster = await startTestCluster({ nodes: 3, shards: 6 });
  const [given] = cluster.nodes;
  const kv = cluster.client({ urls: given!.url, discovery: true });
  const fixed = cluster.client({ urls: given!.url, timeout: "3s" });
  await kv.put("first", 1);
  await cluster.advance("1s");
  await given!.kill();
  for (let i = 0; i < 20; i++) await kv.put(`k${i}`, i);
  expect((await kv.get("first"))?.value).toBe(1);
  await expect(fixed.get("first")).rejects.toMatchObject({ code: "unavailable" });
});

const token = "secret-token-0123456789";

/** A deliberate bug in what a learnt address receives. */
type Mutant = (headers: Headers) => void;

/**
 * In each round, while the client is idle, strangers take the addresses of some nodes, and nodes restart.
 * Round 1 restarts all nodes under a call, and from then on the given address is dead.
 * @returns the violations of R123 and R137
 */
async function reuseAddresses(seed: number, rounds: number, mutant?: Mutant): Promise<string[]> {
  await using ours = (await startTestCluster({ seed, nodes: 3, shards: 2 })) as Cluster;
  await using theirs = await startTestCluster({ seed: seed + 1_000_000, nodes: 3, shards: 1 });
  const random = seededRandom(seed);
  const strangers = [
    theirs.fetch,
    () => Promise.resolve(Response.json({ revision: 1 })),
    () => Promise.resolve(new Response("", { status: 500 })),
    () => Promise.resolve(new Response("", { status: 404 })),
  ];
  const taken = new Map<string, (typeof strangers)[number]>();
  const violations = new Set<string>();
  let givenHost = "n1";
  const fetch = (url: string, init: RequestInit): Promise<Response> => {
    const stranger = taken.get(new URL(url).hostname);
    if (stranger === undefined) return ours.fetch(url.replace("//given/", `//${givenHost}/`), init);
    const headers = new Headers(init.headers);
    if (!url.endsWith("/readyz")) mutant?.(headers);
    const seen = `${url} ${[...headers]}`;
    if ([token, Buffer.from(token).toString("hex")].some((text) => seen.includes(text)))
      violations.add("a stranger saw the token");
    return stranger(url, { ...init, headers });
  };
  const kv = new Kvorum({ ...ours.clientSeams(), urls: "http://given", discovery: true, token, fetch });
  const acknowledged: string[] = [];
  const write = async (round: number): Promise<void> => {
    // Calls that start together share a request, and the last of the 17 travels alone.
    for (let i = 0; i < 17; i += 4) {
      const keys = [i, i + 1, i + 2, i + 3].filter((n) => n < 17).map((n) => `${round}/${n}`);
      await Promise.all(keys.map((key) => kv.put(key, round, { timeout: "60s" })));
      acknowledged.push(...keys);
    }
  };
  await write(-1);
  for (let round = 0; round < rounds; round++) {
    taken.clear();
    // The client finds the nodes at their addresses again.
    for (let i = 0; i < 2; i++) {
      await ours.advance("5s");
      await write(round + 100 * (i + 1));
    }
    const restarted = ours.nodes.filter(() => round === 1 || random.chance(0.3));
    for (const node of restarted) await node.kill();
    if (round === 1) {
      givenHost = "dead";
      await expect(kv.get("a", { timeout: "3s" })).rejects.toMatchObject({ code: "unavailable" });
    }
    await Promise.all(restarted.map((node) => node.start()));
    const kept = random.below(ours.nodes.length);
    for (const [i, { name }] of ours.nodes.entries())
      if (round === 0 || i !== kept)
        taken.set(name, strangers[round === 0 ? 0 : random.below(strangers.length)]!);
    await ours.advance(1 + random.below(9_000));
    await write(round);
  }
  const keysOf = async (client: Kvorum): Promise<Set<string>> => {
    const keys = new Set<string>();
    for await (const { key } of client.scan({})) keys.add(key);
    return keys;
  };
  const stored = await keysOf(ours.client());
  if (acknowledged.some((key) => !stored.has(key))) violations.add("an acknowledged write is missing");
  if ((await keysOf(theirs.client())).size > 0) violations.add("a write is in the other cluster");
  await ours.check();
  return [...violations];
}

it("R123, R137: reused addresses and restarts of all nodes misplace no write, and leak no token", async () => {
  expect(await reuseAddresses(1, 2)).toEqual([]);
});

it.for([2, 3, 4, 5, 6])("R123, R137: the same with seed %d", { tags: ["slow"] }, async (seed) => {
  expect(await reuseAddresses(seed, 6)).toEqual([]);
});

it("the checks catch a client that trusts an address after its probe", { tags: ["slow"] }, async () => {
  const trusting: Mutant = (headers) => {
    headers.delete("kvorum-cluster");
    headers.delete("kvorum-masked-token");
    headers.set("authorization", `Bearer ${token}`);
  };
  expect(await reuseAddresses(1, 2, trusting)).toEqual([
    "a stranger saw the token",
    "a write is in the other cluster",
  ]);
});

it("R137: a client waits for its cluster while all its addresses lead to another one", async () => {
  await using ours = (await startTestCluster({ seed: 1, nodes: 1, shards: 1 })) as Cluster;
  await using theirs = (await startTestCluster({ seed: 2, nodes: 1, shards: 1 })) as Cluster;
  const warn = vi.fn();
  let current = ours;
  const fetch = (url: string, init: RequestInit): Promise<Response> => current.fetch(url, init);
  const urls = ours.nodes.map(({ url }) => url);
  const seams = { ...ours.clientSeams().seams!, warn };
  const kv = new Kvorum({ seams, urls, discovery: true, token, fetch });
  for (let i = 0; i < 3; i++) await kv.put("a", "first");
  const own = await ours.client().admin.getCluster();
  const other = await theirs.client().admin.getCluster();
  const message = new RegExp(`${own.cluster_id}.*${other.cluster_id}.*create a new client`);
  current = theirs;
  await expect(kv.put("a", "misplaced", { timeout: "15s" })).rejects.toThrow(message);
  expect(String(warn.mock.calls)).toMatch(message);
  current = ours;
  await kv.put("a", "second");
  expect((await ours.client().get("a"))?.value).toBe("second");
  expect(await theirs.client().get("a")).toBeNull();
});
