/**
 * Random undos run beside writers, index builds and drops, deletions of the collection, and faults. Snapshots
 * of the stored keys are compared with entries that the test computes itself (R91, R99).
 */
import { expect, it, onTestFinished, vi } from "vitest";
import * as z from "zod";
import { json, type Kvorum, KvorumError, tuple, type UndoOptions } from "#client";
import { Services } from "#router/routing";
import { type Random, seededRandom } from "#runtime";
import { startTestCluster, type TestCluster } from "./mod.ts";

const User = z.object({
  email: z.string().optional(),
  aliases: z.array(z.string()),
  tags: z.array(z.string()),
});
type User = z.infer<typeof User>;
const codec = json(User);
const indexes = {
  email: { by: (user: User) => user.email, unique: true, pending: true },
  alias: { each: (user: User) => user.aliases, unique: true, pending: true },
  tag: { each: (user: User) => user.tags },
} as const;
const indexNames = ["email", "alias", "tag"] as const;
const usersOf = (kv: Kvorum) => kv.collection("users", { codec, indexes });
const Definition = z.array(z.object({ name: z.string(), generation: z.number(), state: z.string() }));

const records = 8;
const uniqueValues = 12;
const epochs = 6;
const actions = ["a", "b", "c"];

class Workload {
  /** How often each result has occurred. */
  readonly seen = new Map<string, number>();
  readonly #cluster: TestCluster;
  readonly #random: Random;
  /** Commit times that an undo may start from. */
  readonly #times: number[] = [];

  constructor(cluster: TestCluster, random: Random) {
    this.#cluster = cluster;
    this.#random = random;
  }

  async runEpoch(kv: Kvorum): Promise<void> {
    this.#times.push((await kv.put("epoch", 1)).revision);
    await Promise.all([
      this.#repeat(12, 60, (own) => this.#write(own)),
      this.#repeat(12, 60, (own) => this.#write(own)),
      this.#repeat(2, 600, (own) => this.#changeIndex(own)),
      this.#repeat(4, 250, (own) => this.#undo(own)),
      this.#repeat(2, 500, (own) => this.#undo(own)),
      this.#repeat(3, 400, () => checkStored(kv)),
      this.#fault(),
    ]);
    // Writes whose outcome is unknown end within their timeout.
    await this.#cluster.advance("3s");
    await checkStored(kv);
  }

  /** A range delete is not atomic, so no writer runs beside it. Writers and undos follow it at once. */
  async deleteCollection(kv: Kvorum): Promise<void> {
    await kv.deleteRange({ prefix: "users!" }, { action: this.#pick(actions) });
  }

  async #repeat(times: number, pauseMsMax: number, work: (kv: Kvorum) => Promise<unknown>): Promise<void> {
    const kv = this.#cluster.client({ timeout: "3s" });
    for (let i = 0; i < times; i++) {
      await this.#cluster.advance(1 + this.#random.below(pauseMsMax));
      await work(kv).catch((error: unknown) => {
        if (!KvorumError.is(error) || KvorumError.is(error, "bad_parameter", "bad_request", "invalid_value"))
          throw error;
      });
    }
  }

  #write(kv: Kvorum): Promise<unknown> {
    const random = this.#random;
    const users = usersOf(kv);
    const options = random.chance(0.7) ? { action: this.#pick(actions) } : {};
    const [a, b] = [`u${random.below(records)}`, `u${random.below(records)}`];
    const values = (most: number, kinds: number): string[] =>
      Array.from({ length: random.below(most + 1) }, () => `v${random.below(kinds)}`);
    const user = {
      email: values(2, uniqueValues)[0],
      aliases: values(2, 2 * uniqueValues),
      tags: values(3, 4),
    };
    const choice = random.below(8);
    if (choice < 4) return users.put(a, user, options);
    if (choice < 6) return users.update(a, (old) => old && { ...old, tags: user.tags }, options);
    if (choice < 7) return users.delete(a, options);
    return kv.transaction(async (tx) => {
      const own = users.in(tx);
      const [first, second] = await own.getMany([a, b]);
      await own.delete(a);
      if (first) await own.put(b, first.value);
      if (second) await own.put(a, second.value);
    }, options);
  }

  #changeIndex(kv: Kvorum): Promise<unknown> {
    const name = this.#pick(indexNames);
    const users = usersOf(kv);
    return this.#random.chance(0.25) ? users.dropIndex(name) : users.buildIndex(name);
  }

  async #undo(kv: Kvorum): Promise<void> {
    const random = this.#random;
    const since = this.#pick(this.#times.slice(-2));
    const selection: UndoOptions = this.#pick([
      { since },
      { since, type: this.#pick(["put", "delete"] as const) },
      { since, action: this.#pick(actions) },
      { since: since - 1e6, action: this.#pick(actions) },
    ]);
    const prefix = this.#pick([
      "users!",
      "users!",
      "users!records/",
      `users!records/u${random.below(records)}`,
    ]);
    // A short timeout ends pages early, and leaves writes in doubt.
    const undone = await kv.undo({ prefix }, { ...selection, timeout: this.#pick([150, 3_000]) });
    for (const result of ["restored", "deleted"] as const) this.#note(result, undone[result]);
    for (const { reason } of undone.skippedKeys) this.#note(reason, 1);
  }

  async #fault(): Promise<void> {
    const cluster = this.#cluster;
    const node = this.#pick(cluster.nodes);
    const kind = this.#random.below(3);
    await cluster.advance(1 + this.#random.below(500));
    const heal = cluster.network({ drop: kind === 0 ? 0.05 : 0, delay: 3 });
    if (kind === 1) await node.kill({ loseUnsynced: true });
    await cluster.advance("700ms");
    if (kind === 1) await node.start();
    heal();
  }

  #note(result: string, keys: number): void {
    if (keys > 0) this.seen.set(result, (this.seen.get(result) ?? 0) + keys);
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)] as T;
  }
}

/** A complete index has exactly the entries of the records, so two cannot share a unique value. */
async function checkStored(kv: Kvorum): Promise<void> {
  await using snapshot = await kv.snapshot();
  const definition = (await snapshot.at("users!", json(Definition)).get("definition"))?.value;
  const users = await snapshot.at("users!records/", codec).scan({}).toArray();
  const lists = await snapshot
    .at("users!lists/", json(z.array(z.string())))
    .scan({})
    .toArray();
  const entries = await snapshot.at("users!index/").scan({}).toArray();
  if (definition === undefined) return expect([...users, ...lists, ...entries]).toEqual([]);
  for (const { name, generation, state } of definition) {
    if (state === "dropped") continue;
    const prefix = `${tuple(name, generation)}/`;
    const ofIndex = (pairs: readonly string[]): string[] =>
      pairs.filter((pair) => pair.startsWith(prefix)).sort();
    const stored = ofIndex(entries.map(({ key, value }) => `${key} ${value}`));
    const listed = ofIndex(lists.flatMap(({ key, value }) => value.map((entry) => `${entry} ${key}`)));
    const expected = users.flatMap(({ key, value }) => {
      const values =
        name === "email" ? [value.email ?? []].flat() : name === "alias" ? value.aliases : value.tags;
      return [...new Set(values)].map((one) => `${prefix}${tuple(one)}!${name === "tag" ? key : ""} ${key}`);
    });
    expect(listed).toEqual(stored);
    if (state === "ready") expect(stored).toEqual(expected.sort());
    else expect(expected).toEqual(expect.arrayContaining(stored));
  }
}

/** @returns the results that its undos have had */
async function run(seed: number): Promise<string[]> {
  await using cluster = await startTestCluster({ seed, partition: seed % 3 === 0 ? "range" : "hash" });
  const kv = cluster.client({ timeout: "30s" });
  await kv.admin.changeKeyspace("default", { history_ms: 3_600_000 });
  await cluster.advance("2s");
  const workload = new Workload(cluster, seededRandom(seed));
  for (let epoch = 0; epoch < epochs; epoch++) {
    if (epoch % 3 === 2) await workload.deleteCollection(kv);
    await workload.runEpoch(kv);
  }
  await cluster.check();
  return [...workload.seen.keys()];
}

it("R99: indexes agree with their records after random undos", { tags: ["slow"] }, async () => {
  const { undo } = Services.prototype;
  const random = seededRandom(1);
  // Half of the pages are so small that they end within the versions of a key (R139).
  const spy = vi.spyOn(Services.prototype, "undo").mockImplementation(function (
    this: Services,
    intent,
    done,
  ) {
    undo.call(
      this,
      { ...intent, budget: random.chance(0.5) ? { listings: 2, versions: 5 } : undefined },
      done,
    );
  });
  onTestFinished(() => spy.mockRestore());
  const seen = new Set<string>();
  const wanted = ["restored", "deleted", "changed", "linked", "outside", "index", "duplicate"];
  const seedsMin = Number(process.env["SEEDS"] ?? 1);
  const isMissing = (): boolean => wanted.some((result) => !seen.has(result));
  for (let seed = 1; seed <= seedsMin || (seed <= 6 && isMissing()); seed++)
    for (const result of await run(seed)) seen.add(result);
  expect([...seen]).toEqual(expect.arrayContaining(wanted));
});
