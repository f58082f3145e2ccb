import { expect, it } from "vitest";
import { ClientFixture, type ReceivedRequest } from "../testing/fixture.ts";
import { op } from "./operations.ts";

const written = { body: { revision: 1 } };
const rejected = { status: 400, body: { code: "bad_parameter", retryable: false, outcome: "not_applied" } };

/** `key`, or the sequence number and low watermark. */
function identityOf({ headers, what }: ReceivedRequest): string {
  const session = headers.get("kvorum-session");
  expect([headers.has("idempotency-key"), what.includes("session=true")]).toEqual([
    session === null,
    session !== null,
  ]);
  return session?.split(".").slice(1, 3).join("/") ?? "key";
}

/** @returns the identities of all attempts that `work` causes */
async function attempts(fixture: ClientFixture, work: () => Promise<unknown>): Promise<readonly string[]> {
  fixture.received.length = 0;
  await fixture.settle(work());
  return fixture.received.map(identityOf);
}

function writes(fixture: ClientFixture, count: number): Promise<readonly string[]> {
  return attempts(fixture, () =>
    Promise.all(Array.from({ length: count }, (_, i) => fixture.kv.put(`k${i}`, 1))),
  );
}

async function after64Writes(): Promise<ClientFixture> {
  const fixture = new ClientFixture({ batching: false, leaderRouting: false });
  fixture.answer = () => written;
  expect(new Set(await writes(fixture, 64))).toEqual(new Set(["key"]));
  return fixture;
}

it("a client opens a session only if it is busy", async () => {
  expect(await writes(await after64Writes(), 2)).toEqual(["1/1", "2/1"]);
  const slow = new ClientFixture({ batching: false, leaderRouting: false });
  slow.answer = () => written;
  for (let round = 0; round < 3; round++, slow.nowMs += 11_000)
    expect((await writes(slow, 40)).at(-1)).toBe("key");
});

it("a user's key, a batch and a long timeout use idempotency keys", async () => {
  const fixture = await after64Writes();
  const { kv } = fixture;
  const calls = [
    () => kv.put("a", 1, { idempotencyKey: "mine" }),
    () => kv.batch([op.put("a", 1)]),
    () => kv.put("a", 1, { timeout: "6m" }),
  ];
  for (const call of calls) expect((await attempts(fixture, call))[0]).toBe("key");
});

it("the watermark waits for a stalled call, and passes it once it has failed (R59)", async () => {
  const fixture = await after64Writes();
  fixture.answer = ({ what }) => (what.includes("stalled") ? "silence" : written);
  const sent = await attempts(fixture, async () => {
    const stalled = fixture.kv.put("stalled", 1).catch(() => {});
    await fixture.kv.put("a", 1);
    await fixture.kv.put("a", 1);
    await stalled;
    await fixture.kv.put("a", 1);
  });
  expect([...new Set(sent)]).toEqual(["1/1", "2/1", "3/1", "4/4"]);
});

it("a rejected session is replaced by a key, and the next needs twice as many writes", async () => {
  const fixture = await after64Writes();
  fixture.answer = ({ headers }) => (headers.has("kvorum-session") ? rejected : written);
  expect(await writes(fixture, 1)).toEqual(["1/1", "key"]);
  fixture.answer = () => written;
  await writes(fixture, 126);
  expect([await writes(fixture, 1), await writes(fixture, 1)]).toEqual([["key"], ["2/2"]]);
});

it("a call that is in doubt keeps its sequence number and start, and ends as unknown (R59)", async () => {
  const fixture = await after64Writes();
  fixture.received.length = 0;
  fixture.answer = () => (fixture.received.length === 1 ? "silence" : rejected);
  expect(await fixture.settle(fixture.kv.put("a", 1))).toMatchObject({ outcome: "unknown" });
  const [first, second, ...more] = fixture.received.map(({ headers }) => headers.get("kvorum-session"));
  expect([first, second, more]).toEqual([
    expect.stringMatching(/^[\da-f]{16}\.1\.1\.\d{13}\.all$/),
    first,
    [],
  ]);
});
