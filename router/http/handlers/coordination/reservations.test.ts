import { expect, it, onTestFinished, vi } from "vitest";
import { parseTokenFile, type TokenRule } from "../../auth/access.ts";
import { httpFixtures, served } from "../../testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);
const valid = { id: "0123456789abcdef", keys: [{ key: "u/1" }], ttl: "2s" };

function setUp() {
  const fixture = createFixture({ tokens: parseTokenFile("reader read\nwriter write u/\n") as TokenRule[] });
  const post = async (payload: object, token = "writer", url = "/v1/reservations"): Promise<unknown> => {
    const headers = { host: "localhost", authorization: `Bearer ${token}` };
    return (await fixture.server.inject({ method: "POST", url, headers, payload })).json();
  };
  return { fixture, post };
}

it("a reservation needs write access to every key (R89)", async () => {
  const { post } = setUp();
  const forbidden = { code: "forbidden" };
  expect(await post(valid, "reader")).toMatchObject(forbidden);
  expect(await post({ id: valid.id }, "reader")).toMatchObject(forbidden);
  expect(await post({ ...valid, keys: [{ key: "u/1" }, { key: "v/1" }] })).toMatchObject(forbidden);
  expect(await post({ ...valid, keys: [{ key: "u/1", keyspace: "other" }] })).toMatchObject(forbidden);
});

it("an invalid reservation is rejected with the name of the field", async () => {
  const { post } = setUp();
  const mistakes: [object, string][] = [
    [{ id: "short" }, '"id"'],
    [{ ttl: "2001ms" }, '"ttl"'],
    [{ ttl: undefined }, '"ttl"'],
    [{ keys: "u/1" }, '"keys"'],
    [{ keys: Array.from({ length: 33 }, () => ({ key: "u/1" })) }, "at most 32"],
    [{ keys: [{ key: "" }] }, "keys[0]"],
    [{ age_ms: -1 }, '"age_ms"'],
    [{ wait: true }, '"wait"'],
  ];
  for (const [change, named] of mistakes)
    expect(await post({ ...valid, ...change })).toMatchObject({
      status: 400,
      detail: expect.stringContaining(named),
    });
  const commit = { then: [{ delete: { key: "u/1" } }] };
  expect(await post(commit, "writer", "/v1/txn?reservation=")).toMatchObject({ code: "bad_parameter" });
});

it("a granted reservation has no result for a large value, or for a read that failed", async () => {
  const { fixture, post } = setUp();
  fixture.reservations.reserve = (_intent, done) => done({ state: "granted", waited: true });
  fixture.onRead = ({ key }) => {
    if (`${key}` === "u/down") return { kind: "failed", code: "unavailable", detail: "", attempts: 1 };
    const value = Buffer.alloc(`${key}` === "u/large" ? 16_385 : 1, "v");
    return { kind: "found", stored: { revision: 4, contentType: "text/plain", value }, ...served };
  };
  const keys = [{ key: "u/large" }, { key: "u/1" }, { key: "u/down" }];
  expect(await post({ ...valid, keys, read: true })).toEqual({
    state: "granted",
    waited: true,
    results: [null, { value: "v", revision: 4, content_type: "text/plain" }, null],
  });
});

it("R86: the keys that a principal waits for or reads are limited, and others keep a reserve", async () => {
  const secrets = { greedy: "g".repeat(32), other: "o".repeat(32) };
  const tokens = parseTokenFile(`${secrets.greedy} greedy:write\n${secrets.other} other:write`);
  const fixture = createFixture({ tokens: tokens as TokenRule[] });
  const keys = Array.from({ length: 32 }, (_, i) => ({ key: `${i}` }));
  const post = async (name: keyof typeof secrets, payload: object = { ...valid, keys, read: true }) => {
    const headers = { host: "localhost", authorization: `Bearer ${secrets[name]}` };
    return (
      await fixture.server.inject({ method: "POST", url: "/v1/reservations", headers, payload })
    ).json();
  };
  const granted = { state: "granted", waited: true } as const;
  const waiters: (() => void)[] = [];
  fixture.reservations.reserve = (_intent, done) => void waiters.push(() => done(granted));
  const waiting = Array.from({ length: 128 }, () => post("greedy"));
  await vi.waitFor(() => expect(waiters).toHaveLength(128), 20_000);
  fixture.reservations.reserve = ({ keys }, done) => done(keys.length > 0 ? granted : { state: "released" });
  const { onRead } = fixture;
  fixture.onRead = () => undefined;
  waiters.shift()?.();
  fixture.onRead = onRead;
  expect(await post("greedy")).toMatchObject({
    state: "unavailable",
    detail: expect.stringContaining("4096"),
  });
  expect(await post("greedy", { id: valid.id })).toEqual({ state: "released" });
  expect(await post("other")).toMatchObject(granted);
  for (const permissions of waiters) permissions();
  await Promise.all(waiting.slice(1));
  void waiting[0]?.catch(() => {});
  expect(await post("greedy")).toMatchObject(granted);
});
