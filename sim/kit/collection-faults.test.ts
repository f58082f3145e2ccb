/**
 * Writers, a reader and a builder use one collection while nodes and clients fail. The stored keys are then
 * compared with entries that the test computes itself.
 */
import { expect, it } from "vitest";
import * as z from "zod";
import { type Codec, json, type Kvorum, KvorumError, tuple } from "#client";
import { type Random, seededRandom } from "#runtime";
import { startTestCluster, type TestCluster, type TestNode } from "./mod.ts";

const OldUser = z.object({ email: z.string().optional(), age: z.number(), aliases: z.array(z.string()) });
const User = OldUser.extend({ tags: z.array(z.number()).optional(), isKept: z.boolean().optional() });
type User = z.infer<typeof User>;
const codec = json(User);
const oldCodec: Codec<User> = json(OldUser);
const email = { by: (user: User) => user.email, unique: true } as const;
const alias = { each: (user: User) => user.aliases, unique: true } as const;
const usersOf = (kv: Kvorum) =>
  kv.collection("users", {
    codec,
    indexes: { email, alias, age: { by: (user) => user.age }, tag: { each: (user) => user.tags } },
  });
/**
 * The collection in a release that lacks two indexes and two fields. Only its plain `put` has all fields,
 * because a write drops those that its schema does not declare.
 */
function oldUsersOf(kv: Kvorum) {
  const open = (own: Codec<User>) => kv.collection("users", { codec: own, indexes: { email, alias } });
  return { ...open(oldCodec), put: open(codec).put };
}

const records = 10;
const emails = 8;
const aliases = 30;
const tags = 8;
const writers = 3;
/** Each of the four kinds of fault meets a build and a drop. */
const faults = 12;

class Workload {
  /** How often each action has ended with each result. */
  readonly counts = new Map<string, number>();
  isRunning = true;
  readonly #cluster: TestCluster;
  readonly #random: Random;

  constructor(cluster: TestCluster, random: Random) {
    this.#cluster = cluster;
    this.#random = random;
  }

  /** Repeats an action in processes that each die after some requests, and then send nothing more. */
  async repeat(name: string, requestsMax: number, action: (kv: Kvorum) => Promise<unknown>): Promise<void> {
    const death = new Error("died");
    while (this.isRunning) {
      let left = 1 + this.#random.below(requestsMax);
      const life = new AbortController();
      const token = (): string => {
        if (--left >= 0) return "";
        life.abort();
        throw death;
      };
      const kv = this.#cluster.client({ token, timeout: "3s" });
      while (this.isRunning && !life.signal.aborted) {
        const result = await action(kv).then(
          () => "ok",
          (error: unknown) => {
            if (life.signal.aborted) return "died";
            if (KvorumError.is(error) && !KvorumError.is(error, "bad_parameter", "invalid_value"))
              return error.code;
            throw error;
          },
        );
        this.counts.set(`${name} ${result}`, this.count(`${name} ${result}`) + 1);
        await this.#cluster.advance(1 + this.#random.below(150));
      }
    }
  }

  count(result: string): number {
    return this.counts.get(result) ?? 0;
  }

  write(
    kv: Kvorum,
    users: Pick<ReturnType<typeof oldUsersOf>, "put" | "update" | "delete" | "in">,
  ): Promise<unknown> {
    const random = this.#random;
    const [a, b] = [`u${random.below(records)}`, `u${random.below(records)}`];
    const some = (values: number): number[] =>
      Array.from({ length: random.below(4) }, () => random.below(values));
    const user = {
      age: random.below(40),
      aliases: some(aliases).map((n) => `a${n}`),
      tags: some(tags),
      isKept: true,
      ...(random.below(3) > 0 && { email: `e${random.below(emails)}` }),
    };
    const choice = random.below(8);
    if (choice < 3) return users.put(a, user);
    if (choice < 5) return users.update(a, (old) => old && { ...old, age: user.age, aliases: user.aliases });
    if (choice < 6) return users.delete(a);
    return kv.transaction(async (tx) => {
      const own = users.in(tx);
      const [first, second] = await own.getMany([a, b]);
      await own.delete(a);
      if (first) await own.update(b, () => first.value);
      if (second) await own.update(a, () => second.value);
    });
  }

  /** Injects one fault, and removes it again. */
  async fault(kind: number): Promise<void> {
    const cluster = this.#cluster;
    const node = cluster.nodes[this.#random.below(cluster.nodes.length)] as TestNode;
    let heal: (() => unknown) | undefined;
    if (kind === 0) {
      await node.kill({ loseUnsynced: true });
      heal = () => node.start();
    } else if (kind === 1) heal = cluster.partition([node]);
    else if (kind === 2) await node.pause("1s");
    else heal = cluster.network({ drop: 0.1, delay: 5 });
    await cluster.advance("1500ms");
    await heal?.();
  }
}

/** Compares all stored keys at one instant. A complete index has exactly the entries of the records. */
async function checkStored(kv: Kvorum): Promise<void> {
  await using snapshot = await kv.snapshot();
  const Definition = z.array(z.object({ name: z.string(), generation: z.number(), state: z.string() }));
  const definition = (await snapshot.at("users!", json(Definition)).get("definition"))?.value ?? [];
  const users = await snapshot.at("users!records/", codec).scan({}).toArray();
  // R98: every put stores this field, and the old release's updates and swaps do not see it.
  expect(users.filter(({ value }) => !value.isKept)).toEqual([]);
  for (const { name, generation, state } of definition) {
    if (state === "dropped") continue;
    const found = await snapshot
      .at(`users!index/${tuple(name, generation)}/`)
      .scan({})
      .toArray();
    const stored = found.map(({ key, value }) => `${key} ${value}`);
    const expected = users.flatMap(({ key, value }) => {
      if (name === "age") return `${tuple(value.age)}!${key} ${key}`;
      if (name === "tag") return [...new Set(value.tags)].map((tag) => `${tuple(tag)}!${key} ${key}`);
      if (name === "alias") return [...new Set(value.aliases)].map((one) => `${tuple(one)}! ${key}`);
      return value.email === undefined ? [] : `${tuple(value.email)}! ${key}`;
    });
    if (state === "ready") expect(stored.sort()).toEqual(expected.sort());
    else expect(expected).toEqual(expect.arrayContaining(stored));
    if (state !== "ready" || name !== "tag") continue;
    const index = usersOf(kv).index("tag");
    const [range, read] = [{ start: 2, end: 6 }, { consistency: { snapshot: snapshot.id } }];
    const tagged = users.filter(({ value }) => value.tags?.some((tag) => tag >= 2 && tag < 6));
    const scanned = await index.scan(range, read).toArray();
    expect(scanned.map(({ key }) => key).sort()).toEqual(tagged.map(({ key }) => key));
    expect(await index.count(range, read)).toBe(tagged.length);
  }
}

async function run(seed: number): Promise<void> {
  await using cluster = await startTestCluster({ seed, shards: 4 });
  const kv = cluster.client({ timeout: "30s" });
  for (let i = 0; i < records; i++) await oldUsersOf(kv).put(`u${i}`, { age: i, aliases: [], isKept: true });
  const workload = new Workload(cluster, seededRandom(seed));
  let isIndexWanted = true;
  const actors = Promise.all([
    ...Array.from({ length: writers }, () =>
      workload.repeat("write", 40, (own) => workload.write(own, usersOf(own))),
    ),
    workload.repeat("old write", 40, (own) => workload.write(own, oldUsersOf(own))),
    workload.repeat("build", 300, async (own) => {
      await cluster.advance(300);
      for (const name of ["tag", "age"] as const)
        await (isIndexWanted ? usersOf(own).buildIndex(name) : usersOf(own).dropIndex(name));
    }),
    workload.repeat("scan", 40, async (own) => {
      const found = await usersOf(own).index("age").scan({ start: 10, end: 30 }).toArray();
      const ages = found.map(({ value }) => value.age);
      expect(ages).toEqual(ages.filter((age) => age >= 10 && age < 30).sort((a, b) => a - b));
    }),
  ]);
  const nemesis = async (): Promise<void> => {
    for (let i = 0; i < faults; i++) {
      isIndexWanted = i % 3 !== 2;
      await workload.fault((seed + i) % 4);
      await checkStored(kv);
      await cluster.advance("1s");
    }
    // The last build runs beside the writers, and the run must have met the results that it is about.
    isIndexWanted = true;
    const results = [
      "write ok",
      "write died",
      "write duplicate",
      "old write ok",
      "old write conflict",
      "build ok",
      "scan ok",
    ];
    const missing = (): string[] => results.filter((result) => workload.count(result) === 0);
    for (let i = 0; i < 60 && missing().length > 0; i++) await cluster.advance("500ms");
    expect(missing()).toEqual([]);
  };
  await Promise.all([
    actors,
    nemesis().finally(() => {
      workload.isRunning = false;
    }),
  ]);
  await usersOf(kv).buildIndex("tag");
  await usersOf(kv).buildIndex("age");
  await checkStored(kv);
  expect(await usersOf(kv).checkIndexes()).toEqual([]);
  await cluster.check();
}

const seeds = Array.from({ length: Number(process.env["SEEDS"] ?? 1) }, (_, i) => i + 1);

it.each(seeds)(
  "R91: indexes agree with their records under faults, while writers die and an index is built: seed %i",
  { tags: ["slow"] },
  run,
);
