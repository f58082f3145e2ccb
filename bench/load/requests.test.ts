import { describe, expect, it } from "vitest";
import { seededRandom } from "#runtime";
import { Corpus, isSuccess, keyName, type RequestKind, RequestTemplate, type System } from "./requests.ts";

const names = Array.from({ length: 20 }, (_, at) => keyName(at));
const host = { host: "127.0.0.1", port: 7401 };

function request(system: System, kind: RequestKind, key: number): { head: string[]; body: Buffer } {
  const corpus = new Corpus(system, names, 128, seededRandom(1));
  const bytes = new RequestTemplate(system, kind, host, corpus).fill(key, 3);
  const end = bytes.indexOf("\r\n\r\n");
  return { head: bytes.toString("latin1", 0, end).split("\r\n"), body: bytes.subarray(end + 4) };
}

describe("kvorum's requests", () => {
  it("PUT has the value as its body", () => {
    const { head, body } = request("kvorum", "put", 7);
    expect(head).toEqual([
      "PUT /v1/kv/bench/0000007 HTTP/1.1",
      "Host: 127.0.0.1:7401",
      "Content-Length: 128",
    ]);
    expect(body.length).toBe(128);
  });

  it("goes to another keyspace, with a token", () => {
    const corpus = new Corpus("kvorum", names, 128, seededRandom(1));
    const access = { keyspace: "mine", token: "secret" };
    const bytes = new RequestTemplate("kvorum", "get", host, corpus, access).fill(7, 3);
    expect(bytes.toString("latin1")).toBe(
      "GET /v1/ks/mine/kv/bench/0000007 HTTP/1.1\r\nHost: 127.0.0.1:7401\r\nAuthorization: Bearer secret\r\n\r\n",
    );
  });

  it.each([
    ["get", "GET /v1/kv/bench/0000012 HTTP/1.1"],
    ["scan", "GET /v1/scan?start=bench/0000012&limit=004 HTTP/1.1"],
  ] as const)("%s is %s", (workload, line) => {
    expect(request("kvorum", workload, 12)).toEqual({
      head: [line, "Host: 127.0.0.1:7401"],
      body: Buffer.alloc(0),
    });
  });
});

describe("etcd's requests", () => {
  it("PUT goes to its JSON gateway", () => {
    const { head, body } = request("etcd", "put", 7);
    expect(head[0]).toBe("POST /v3/kv/put HTTP/1.1");
    expect(head).toContain(`Content-Length: ${body.length}`);
    const key = Buffer.from("bench/0000007").toString("base64");
    expect(JSON.parse(body.toString())).toEqual({ key, value: expect.any(String) });
  });

  it("both systems are sent the same values for a seed", () => {
    const { value } = JSON.parse(request("etcd", "put", 0).body.toString());
    expect(Buffer.from(value, "base64")).toEqual(request("kvorum", "put", 0).body);
  });
});

it("a template is patched for the next request", () => {
  const corpus = new Corpus("kvorum", names, 16, seededRandom(1));
  const template = new RequestTemplate("kvorum", "put", host, corpus);
  const first = Buffer.from(template.fill(1, 1));
  expect(Buffer.from(template.fill(2, 2))).not.toEqual(first);
  expect(Buffer.from(template.fill(1, 1))).toEqual(first);
});

it.each([
  { name: "an error", is: isSuccess("put", 503, 90, 128), want: false },
  { name: "a put's answer", is: isSuccess("put", 200, 14, 128), want: true },
  { name: "a value", is: isSuccess("get", 200, 128, 128), want: true },
  { name: "a value cut short", is: isSuccess("get", 200, 12, 128), want: false },
])("$name counts as success: $want", ({ is, want }) => {
  expect(is).toBe(want);
});
