// @module-tag slow
import { expect, it } from "vitest";
import { nodesOf, shardsOf } from "../support/client/admin.ts";
import { type HttpClient, header, type Reply } from "../support/client/http.ts";
import { printFigure } from "../support/figures.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { testScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = testScope();

type Json = Record<string, unknown>;

async function ask(
  client: HttpClient,
  method: string,
  path: string,
  body?: unknown,
  headers: Record<string, string> = {},
): Promise<Reply & { readonly json: Json }> {
  const reply = await client.call(method, `/v1/admin/${path}`, {
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    headers: { ...(body === undefined ? {} : { "Content-Type": "application/json" }), ...headers },
    timeoutMs: 90_000,
  });
  return { ...reply, json: JSON.parse(reply.body.toString()) as Json };
}

/** Runs an operation with `wait`, so that the response is the finished operation. */
async function carryOut(client: HttpClient, path: string, body?: unknown): Promise<Json> {
  const reply = await ask(client, "POST", `${path}?wait=true&timeout=60s`, body);
  expect(reply.status, reply.body.toString()).toBe(200);
  expect(reply.json, path).toMatchObject({ state: "done", progress: 1 });
  return reply.json;
}

async function isHealthy(client: HttpClient): Promise<boolean> {
  const shards = await shardsOf(client);
  return shards.every(({ health, replicas }) => health === "healthy" && replicas.length === 3);
}

it("the placement API, over HTTP through any node and a router: responses, waiting, idempotency keys, immediate rejections", async () => {
  const folder = scope.folder();
  const cluster = await Cluster.startHealthy({
    folder,
    nodes: 4,
    shards: 4,
    defer: (end) => scope.defer(end),
  });
  const [n1, n2, n3] = cluster.clients as [HttpClient, HttpClient, HttpClient, HttpClient];
  const router = cluster.router(1);
  router.start();
  await router.untilReady();
  for (let i = 0; i < 64; i++) await n1.call("PUT", `/v1/kv/key-${i}`, { body: "x".repeat(1_000) });

  // Keeps the balancer from undoing this test's moves.
  await ask(n1, "PATCH", "config", { rebalance_enabled: false });
  const isIdle = async (): Promise<boolean> =>
    ((await ask(n1, "GET", "operations?state=running")).json["items"] as unknown[]).length === 0;
  await until("no operation is running", isIdle);

  // Sizes are reported even for little data, because plans and their estimates depend on them.
  await until("sizes are reported", async () => {
    const { json } = await ask(n2, "GET", "shards");
    return (json["items"] as { bytes: number; keys: number }[]).every(
      ({ bytes, keys }) => bytes > 0 && keys > 0,
    );
  });

  // A change returns 202 with a Location. With `wait` it returns 200 and the result, or 202 if the wait times
  // out.
  const [first] = await shardsOf(n1);
  const shard = first!.id;
  const from = first!.replicas.find(({ node }) => node !== first!.leader)!.node;
  const to = (await nodesOf(n1)).find(({ name }) => first!.replicas.every(({ node }) => node !== name))!.name;
  const move = { from, to };
  const begun = await ask(n3, "POST", `shards/${shard}/move`, move);
  expect(begun.status, begun.body.toString()).toBe(202);
  expect(header(begun, "location")).toBe(`/v1/admin/operations/${begun.json["operation"]}`);
  const second = await ask(n3, "POST", `shards/${shard}/move`, move);
  expect([second.status, second.json["code"]]).toEqual([409, "conflict"]);
  await until("moved", async () => {
    const { json } = await ask(n2, "GET", `operations/${begun.json["operation"]}`);
    return json["state"] === "done";
  });
  // The timeout also covers the start of the operation, so a slow placement gives 504.
  const accepted = await until("the move back is accepted", async () => {
    const path = `shards/${shard}/move?wait=true&timeout=100ms`;
    const { status } = await ask(n1, "POST", path, { from: to, to: from }, { "Idempotency-Key": "back" });
    return status !== 504 && status;
  });
  expect([200, 202]).toContain(accepted);
  await until("moved back", async () => (await isIdle()) && (await isHealthy(n1)));

  // A repeat with an idempotency key replays the first response and says so. Without a key nothing is
  // replayed.
  const keyed = { "Idempotency-Key": "scatter-1" };
  const answers: Awaited<ReturnType<typeof ask>>[] = [];
  for (const headers of [keyed, keyed, {}]) {
    answers.push(await ask(n2, "POST", `shards/${shard}/scatter?wait=true&timeout=60s`, undefined, headers));
  }
  expect(answers.map(({ json }) => json["state"])).toEqual(["done", "done", "done"]);
  expect(answers.map(({ json }) => json["id"] === answers[0]!.json["id"])).toEqual([true, true, false]);
  expect(answers.map((answer) => header(answer, "idempotent-replay"))).toEqual([
    undefined,
    "true",
    undefined,
  ]);
  const again = await ask(n2, "POST", `shards/${shard}/scatter`, undefined, keyed);
  expect([again.status, header(again, "idempotent-replay")]).toEqual([202, "true"]);

  // The same through a stateless router.
  const all = await ask(router.client, "POST", "snapshot");
  expect([all.status, all.json]).toEqual([200, { snapshots: 12 }]);
  expect((await ask(router.client, "POST", `snapshot?shard=${shard}`)).json).toEqual({ snapshots: 3 });
  expect((await ask(router.client, "POST", "snapshot?shard=4711")).status).toBe(404);

  // Decommission placement's leader. Its placement voter is replaced like its other replicas.
  const leading = async (): Promise<{ leader: string; members: string[] }> =>
    (await ask(n1, "GET", "cluster")).json["placement"] as { leader: string; members: string[] };
  const going = (await leading()).leader;
  const stays = cluster.members.filter(({ name }) => name !== going);
  const asker = stays[0]!.client;
  const beganMs = performance.now();
  const gone = await ask(asker, "POST", `nodes/${going}/decommission?wait=true&timeout=60s`);
  expect(gone.status, gone.body.toString()).toBe(200);
  printFigure(`decommissioned the node that led placement in ${Math.round(performance.now() - beganMs)} ms`);
  const { json: after } = await ask(asker, "GET", "cluster");
  expect(after["placement"]).toMatchObject({ members: expect.not.arrayContaining([going]) });
  expect((after["placement"] as { members: string[] }).members).toHaveLength(3);
  await cluster.member(going).terminate();
  expect((await ask(asker, "DELETE", `nodes/${going}`)).json).toMatchObject({ name: going, deleted: true });
  const { json: events } = await ask(asker, "GET", "events", undefined, { Accept: "application/json" });
  const items = events["items"] as { kind: string; node?: string }[];
  expect(items.filter(({ kind }) => /_(failed|cancelled)$/.test(kind))).toEqual([]);

  // With three nodes left, another decommission is rejected at once and starts nothing.
  const next = stays[1]!.name;
  const dry = await ask(asker, "POST", `nodes/${next}/decommission?dry_run=true`);
  expect(dry.status).toBe(200);
  const blockers = dry.json["blockers"] as { reason: string }[];
  expect(blockers.map(({ reason }) => reason).join()).toMatch(/start another node/);
  const refused = await ask(asker, "POST", `nodes/${next}/decommission`);
  expect([refused.status, refused.json["code"]]).toEqual([409, "blocked"]);
  expect(refused.json["blockers"]).toEqual(blockers);
  expect((await ask(asker, "GET", `nodes/${next}`)).json).toMatchObject({ membership: "active" });

  // The cluster reports its fault tolerance, and one node fewer.
  expect(after["can_lose"]).toMatchObject({ nodes: 1 });
  await cluster.member(next).kill();
  const lost = await until("nothing more may be lost", async () => {
    const { json } = await ask(asker, "GET", "cluster");
    return (json["can_lose"] as { nodes: number }).nodes === 0 && json;
  });
  expect((lost["can_lose"] as { reason: string }).reason).toMatch(/its quorum needs/);
  cluster.member(next).start();
  await cluster.member(next).untilReady();
  await until("whole again", () => isHealthy(asker));

  // The setting applies to existing shards.
  for (const replicas of [1, 3]) {
    expect((await ask(asker, "PATCH", "config", { replicas })).json).toMatchObject({ replicas });
    await until(`${replicas} replicas each`, async () => {
      const shards = await shardsOf(asker);
      return shards.every((one) => one.replicas.length === replicas && one.health === "healthy");
    });
  }
  for (let i = 0; i < 64; i += 7) {
    expect((await asker.call("GET", `/v1/kv/key-${i}`)).body.toString()).toBe("x".repeat(1_000));
  }
  await carryOut(asker, `shards/${shard}/split`, { ways: 2 });
  expect(await shardsOf(asker)).toHaveLength(5);
});
