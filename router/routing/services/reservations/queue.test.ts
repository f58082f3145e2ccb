import { describe, expect, it } from "vitest";
import { emptyTxn, exclusionCodec, type ReservationRequest, type TxnOp } from "#proto";
import { seededRandom, VirtualClock } from "#runtime";
import { digestOf, Exclusions, heldMax } from "./exclusions.ts";
import { queueLimits, ReservationQueue } from "./queue.ts";

const keyOf = (name: string) => ({ key: Buffer.from(name) });

/** A queue, and one router that receives its exclusions. Each letter of `keys` is a key. */
function fixture() {
  const clock = new VirtualClock();
  const exclusions = new Exclusions(clock);
  const queue = new ReservationQueue({
    clock,
    rpc: { call: (_to, _method, body) => exclusions.set(exclusionCodec.decode(body)) },
    routers: () => ["1"],
  });
  const results = new Map<string, string>();
  const enter = (id: string, keys: Iterable<string>, more: Partial<ReservationRequest> = {}): void => {
    const digests = [...keys].map((name) => digestOf(keyOf(name), "default"));
    const request = { id, keys: digests, owner: "a", ageMs: 0, waitMs: 500, ttlMs: 300, isExclusive: false };
    queue.enter({ ...request, ...more }, (result) => results.set(id, result));
  };
  return { clock, exclusions, results, enter, shown: () => Object.fromEntries(results) };
}

describe("the queue of reservations (R89)", () => {
  it("serves the oldest first, and no younger waiter overtakes it at any of its keys", () => {
    const { enter, shown } = fixture();
    enter("holder", "a");
    enter("young", "ac");
    enter("old", "ab", { ageMs: 50 });
    enter("behind", "b");
    enter("apart", "d");
    expect(shown()).toEqual({ holder: "free", apart: "free" });
    enter("holder", "");
    expect(shown()).toEqual({ holder: "released", apart: "free", old: "granted" });
    enter("old", "");
    expect(shown()).toMatchObject({ young: "granted", behind: "granted" });
  });

  it("a holder lapses after its TTL, and a waiter leaves after its wait", () => {
    const { clock, enter, shown } = fixture();
    enter("dead", "a");
    enter("impatient", "ab", { waitMs: 100 });
    enter("behind", "b");
    enter("next", "a");
    clock.advance(299);
    expect(shown()).toEqual({ dead: "free", impatient: "waiting", behind: "granted" });
    clock.advance(1);
    expect(shown()).toMatchObject({ next: "granted" });
  });

  it("a holder that repeats its request gives way to a waiter", () => {
    const { enter, results } = fixture();
    enter("greedy", "a");
    enter("other", "a");
    results.clear();
    enter("greedy", "a", { ageMs: 60_000 });
    expect([...results]).toEqual([["other", "granted"]]);
  });

  it("grants overlapping sets in any order, one holder of a key at a time and without a deadlock", () => {
    const { enter, results } = fixture();
    const random = seededRandom(1);
    const wanted = new Map<string, string[]>();
    for (let i = 0; i < 200; i++) {
      const keys = [..."abcdef"].filter((_, at) => at === i % 6 || random.below(4) === 0);
      wanted.set(`${i}`, keys);
      enter(`${i}`, i % 2 === 0 ? keys : keys.toReversed(), { ageMs: random.below(20) });
    }
    while (wanted.size > 0) {
      const holders = [...wanted].filter(([id]) => results.has(id));
      const held = holders.flatMap(([, keys]) => keys);
      expect([holders.length > 0, new Set(held).size]).toEqual([true, held.length]);
      const [id = ""] = holders[random.below(holders.length)] ?? [];
      wanted.delete(id);
      enter(id, "");
    }
  });

  it("limits the waiters of a key, and the places of a principal, until they have lapsed", () => {
    const { clock, enter, results } = fixture();
    const { placesPerKeyMax, placesPerOwnerMax } = queueLimits;
    for (let i = 0; i < placesPerKeyMax; i++) enter(`${i}`, "a");
    enter("over the key's", "a", { owner: "b" });
    const keys = Array.from({ length: placesPerOwnerMax - placesPerKeyMax }, (_, i) => `${i}`);
    enter("large", "", { keys });
    enter("over the owner's", "b");
    enter("another owner", "b", { owner: "b" });
    clock.advance(1_000);
    enter("later", "ab");
    const ids = ["over the key's", "large", "over the owner's", "another owner", "later"];
    expect(ids.map((id) => results.get(id))).toEqual(["full", "free", "full", "free", "free"]);
  });
});

describe("the fence of an exclusive reservation (R89)", () => {
  const remove = (name: string): TxnOp => ({ kind: "delete", ...keyOf(name) });
  const intentOf = (compared: string, op: TxnOp, keyspace = "default", timeoutMs = 1_000) => {
    const conditions = [...compared].map(
      (name) => ({ kind: "revision", ...keyOf(name), revision: 1 }) as const,
    );
    return { keyspace, txn: { ...emptyTxn, if: conditions, then: [op] }, timeoutMs };
  };

  it("holds back only the transactions that compare one of its keys and write it", () => {
    const { clock, exclusions, enter, shown } = fixture();
    enter("plain", "b");
    enter("exclusive", "a", { isExclusive: true });
    const passed: [string, number][] = [];
    const intents = {
      update: intentOf("a", remove("a")),
      hurried: intentOf("a", remove("a"), "default", 40),
      blind: intentOf("", remove("a")),
      reader: intentOf("a", { kind: "get", ...keyOf("a") }),
      "another key": intentOf("ab", remove("b")),
      "another keyspace": intentOf("a", remove("a"), "other"),
    };
    for (const [name, intent] of Object.entries(intents))
      exclusions.pass(intent, ({ timeoutMs }) => passed.push([name, timeoutMs]));
    expect([passed.splice(0).length, shown()]).toEqual([4, { plain: "free" }]);
    clock.advance(100);
    expect(shown()).toMatchObject({ exclusive: "free" });
    enter("exclusive", "");
    expect(passed).toEqual([
      ["hurried", 20],
      ["update", 900],
    ]);
  });

  it("holds back a limited number, and lapses if its end is lost", () => {
    const { clock, exclusions } = fixture();
    exclusions.set({ id: "lost", keys: [digestOf(keyOf("a"), "default")], ttlMs: 300 });
    const intent = intentOf("a", remove("a"));
    let passed = 0;
    for (let i = 0; i <= heldMax; i++) exclusions.pass(intent, () => passed++);
    expect(passed).toBe(1);
    clock.advance(300);
    exclusions.pass(intent, () => passed++);
    expect(passed).toBe(heldMax + 2);
  });
});
