import { expect, it } from "vitest";
import type { Kvorum } from "#client";
import { CheckedWatch } from "./watches.ts";

const put = (key: string) => ({ type: "put", entry: { key } });
const deletion = (key: string) => ({ type: "delete", key });
const commit = (time: number, ...changes: readonly object[]) => ({
  type: "transaction",
  time,
  id: "1",
  changes,
});
const deletions = [deletion("a"), deletion("b")];

/** The keys `a` and `b` were put in one transaction, and then deleted. */
async function violationsOf(events: readonly object[]): Promise<readonly string[]> {
  const watch = new CheckedWatch("watch");
  async function* deliver(): AsyncGenerator<object> {
    yield* [...events, { type: "ready" }];
  }
  await watch.open({ watch: deliver } as unknown as Kvorum, false);
  return watch.finish(new Map(Object.entries({ a: 2, b: 2 })));
}

it("the upgrade's check of a watch passes each change once", async () => {
  expect(await violationsOf([put("a"), put("b"), ...deletions])).toEqual([]);
  expect(await violationsOf([commit(1, put("a"), put("b")), commit(2, ...deletions)])).toEqual([]);
});

it.each([
  ["the deletion of b after no change", [put("a"), ...deletions]],
  ["the put of a after put", [put("a"), put("a"), put("b"), ...deletions]],
  ["c, which was not written", [put("a"), put("b"), put("c"), ...deletions]],
  ["a in a transaction of 1 puts", [commit(1, put("a")), commit(2, put("b")), commit(3, ...deletions)]],
  ["1 1 after 2 1", [commit(2, put("a"), put("b")), commit(1, ...deletions)]],
])("it reports a watch that has delivered %s", async (violation, events) => {
  expect(await violationsOf(events)).toContain(`watch: delivered ${violation}`);
});
