import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { bytes, type Kvorum } from "#client";
import { encode } from "#proto";
import { startTestCluster, type TestCluster } from "./mod.ts";

let cluster: TestCluster;
let kv: Kvorum;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1 });
  kv = cluster.client();
});
afterAll(async () => {
  await cluster.check();
  await cluster[Symbol.asyncDispose]();
});

type Headers = Readonly<Record<string, string>>;

/** Writes the key `k`, and returns the status of that write. */
type Route = (value: Buffer, type: string, headers: Headers) => Promise<number>;

function send(method: string, path: string, type: string, body: string | Uint8Array, headers: Headers) {
  return cluster.fetch(`${cluster.nodes[0]?.url}${path}`, {
    method,
    headers: { "content-type": type, accept: "application/json", ...headers },
    body: Buffer.from(body),
  });
}

const putOf = (value: Buffer, type: string) => ({
  put: { key: "k", value: { base64: value.toString("base64") }, content_type: type },
});

const routes: Readonly<Record<string, Route>> = {
  PUT: async (value, type, headers) => (await send("PUT", "/v1/kv/k", type, value, headers)).status,
  "a transaction": async (value, type, headers) => {
    const body = JSON.stringify({ then: [putOf(value, type)] });
    return (await send("POST", "/v1/txn", "application/json", body, headers)).status;
  },
  "a transaction in MessagePack": async (value, type, headers) => {
    const body = encode({ then: [{ put: { key: "k", value, content_type: type } }] });
    return (await send("POST", "/v1/txn", "application/msgpack", body, headers)).status;
  },
  "a batch": async (value, type, headers) => {
    const body = JSON.stringify({ ops: [putOf(value, type)] });
    const response = await send("POST", "/v1/batch", "application/json", body, headers);
    return JSON.parse(await response.text()).results[0].error?.status ?? 200;
  },
};

async function stored(): Promise<Buffer> {
  return Buffer.from((await kv.at("", bytes).get("k"))?.value ?? []);
}

describe.each(Object.entries(routes))("%s", (_, write) => {
  it.each([
    ["application/json", Buffer.from("{limit:6}")],
    ["application/json", Buffer.from("")],
    ["application/json; charset=iso-8859-1", Buffer.from('"jos\xe9"', "latin1")],
    ["Application/LD+JSON ; charset=utf-8", Buffer.from("on")],
  ])("R131: rejects as %s the value %s, unless it is a copy (R132)", async (type, value) => {
    await kv.put("k", 5);
    expect(await write(value, type, {})).toBe(400);
    expect(String(await stored())).toBe("5");
    expect(await write(value, type, { "kvorum-copy": "1" })).toBe(200);
    expect(await stored()).toEqual(value);
  });

  it.each([
    ["application/json", '\ufeff{"limit": 6}\n'],
    ["application/json", "null"],
    ["application/json-seq", "\x1e1\n\x1e2\n"],
    ["text/plain; was=application/json", "{limit:6}"],
  ])("stores as %s the value %j unchanged", async (type, text) => {
    expect(await write(Buffer.from(text), type, {})).toBe(200);
    expect(String(await stored())).toBe(text);
    await expect(kv.scan({}).toArray()).resolves.toHaveLength(1);
  });
});

it("R131: the client parses the values that the router checks", async () => {
  await send("PUT", "/v1/kv/k", "Application/JSON", "[1]", {});
  expect((await kv.get("k"))?.value).toEqual([1]);
});
