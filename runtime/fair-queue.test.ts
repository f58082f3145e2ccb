import { expect, it } from "vitest";
import { FairQueue, type Queued } from "./fair-queue.ts";
import { InvariantError } from "./invariant.ts";
import { seededRandom } from "./random.ts";

/** Each item's key is its first letter. */
function queueOf(...items: readonly string[]): FairQueue<string, string> {
  const queue = new FairQueue<string, string>();
  for (const item of items) queue.add(item.charAt(0), item);
  return queue;
}

function drain(queue: FairQueue<string, string>): string[] {
  const items: string[] = [];
  for (let next = queue.nextTurn(); next !== undefined; next = queue.nextTurn()) {
    queue.remove(next);
    items.push(next.item);
  }
  return items;
}

it("serves the keys in turn, and the items of each in order", () => {
  const queue = queueOf("a1", "a2", "a3", "b1", "c1", "c2");
  queue.addFirst("c", "c0");
  expect(drain(queue)).toEqual(["a1", "b1", "c0", "a2", "c1", "a3", "c2"]);
  expect(queue.isEmpty).toBe(true);
});

it("passes over paused keys, and resumes them in the order of their pauses", () => {
  const queue = queueOf("a1", "b1", "c1", "d1");
  for (const key of ["c", "a", "b"]) queue.pause(key);
  queue.resume("b");
  expect([drain(queue), queue.isEmpty]).toEqual([["d1", "b1"], false]);
  queue.resumeAll();
  expect(drain(queue)).toEqual(["c1", "a1"]);
});

it("does not remove an item twice", () => {
  const queue = queueOf("a1");
  const queued = queue.add("a", "a2");
  queue.remove(queued);
  expect(() => queue.remove(queued)).toThrow(InvariantError);
  expect(drain(queue)).toEqual(["a1"]);
});

it.each([1, 2, 3])("agrees with a model of arrays under random operations, seed %i", (seed) => {
  const random = seededRandom(seed);
  const queue = new FairQueue<number, number>();
  let all: Queued<number, number>[] = [];
  let ready: number[] = [];
  const ofKey = (key: number) => all.filter((queued) => queued.key === key);
  const forget = (gone: readonly Queued<number, number>[]): void => {
    all = all.filter((queued) => !gone.includes(queued));
    ready = ready.filter((key) => ofKey(key).length > 0);
  };
  const operations: readonly ((key: number, item: number) => void)[] = [
    (key, item) => {
      if (ofKey(key).length === 0) ready.push(key);
      if (random.chance(0.8)) all.push(queue.add(key, item));
      else all.unshift(queue.addFirst(key, item));
    },
    (key) => {
      const gone = ofKey(key).filter(() => random.chance(0.2));
      for (const queued of gone) queue.remove(queued);
      forget(gone);
    },
    (key) => {
      const count = random.below(2);
      const gone = ofKey(key).slice(0, count);
      expect(queue.take(key, count)).toEqual(gone.map(({ item }) => item));
      forget(gone);
    },
    (key) => {
      queue.pause(key);
      ready = ready.filter((other) => other !== key);
    },
    (key) => {
      queue.resume(key);
      if (ofKey(key).length > 0 && !ready.includes(key)) ready.push(key);
    },
    () => {
      const key = ready.shift();
      if (key !== undefined) ready.push(key);
      expect(queue.nextTurn()).toBe(key === undefined ? undefined : ofKey(key)[0]);
    },
  ];
  for (let item = 0; item < 500; item++) {
    const key = random.below(4);
    operations[random.below(operations.length)]?.(key, item);
    const items = ofKey(key).map((queued) => queued.item);
    expect([queue.itemsOf(key), queue.has(key)]).toEqual([items, items.length > 0]);
  }
});
