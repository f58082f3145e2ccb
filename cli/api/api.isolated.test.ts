import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { fileURLToPath } from "node:url";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from "vitest";
import { CliFixture, type MockResponse, type Outcome, problem } from "../testing/fixture.ts";

let first: CliFixture;
let second: CliFixture;

beforeEach(async () => {
  first = await CliFixture.open();
  second = await CliFixture.open();
});

afterEach(() => {
  vi.useRealTimers();
  first.close();
  second.close();
});

/** Runs the command with both addresses. */
const kvorum = (...argv: readonly string[]): Promise<Outcome> =>
  first.kvorum([...argv, "--url", `${first.url},${second.url}`]);

/** Stops the command's clock, so that no timeout expires before a request has arrived. */
const stopClock = () => vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });

/** Leaves a request without a response, and moves the stopped clock on. */
function silentFor(ms: number): "silence" {
  vi.advanceTimersByTime(ms);
  return "silence";
}

const unknown = { outcome: "unknown", retryable: true };
const refused = { outcome: "not_applied", retryable: true };
const done: MockResponse = { body: '{"revision":7}' };

it.each(["status", "nodes drain n1"])("says so if the response to %s is not JSON", async (command) => {
  first.respond = () => ({ body: "<html>" });
  expect(await kvorum(...command.split(" "))).toMatchObject({
    code: 1,
    err: expect.stringContaining("is not JSON"),
  });
});

describe("--timeout", () => {
  it("covers all URLs together, and gives each a share", async () => {
    stopClock();
    first.respond = () => silentFor(200);
    second.respond = () => silentFor(200);
    expect(await kvorum("get", "k", "--timeout", "400ms")).toMatchObject({ code: 5 });
    const timeoutsMs = [...first.requests, ...second.requests].map(({ timeoutMs }) => timeoutMs);
    expect(timeoutsMs.length).toBe(2);
    // The server's deadline must end before the client's.
    for (const ms of timeoutsMs) expect(ms).toBeLessThanOrEqual(180);
  });

  it("gives a URL the time that earlier ones did not use", async () => {
    first.respond = () => "hang up";
    second.respond = () => ({ body: "v" });
    expect(await kvorum("get", "k", "--timeout", "60s")).toMatchObject({ code: 0 });
    expect(second.requests[0]?.timeoutMs).toBeGreaterThan(30_000);
  });

  it("may exceed the server's longest deadline", async () => {
    await kvorum("get", "k", "--timeout", "10m");
    expect(first.requests[0]?.timeoutMs).toBe(60_000);
  });

  it("is a minute for the keys of a rebuild, unless it is set", async () => {
    const documents: Record<string, object> = {
      "/v1/admin/cluster": { version: 7, closed: true },
      "/v1/admin/keyspaces": { items: [{ name: "default" }], cursor: null },
    };
    first.respond = ({ url }) => {
      const document = documents[new URL(url, first.url).pathname];
      return { body: JSON.stringify(document ?? { items: [], cursor: null }) };
    };
    const scanTimeoutMs = async (...flags: readonly string[]) => {
      await kvorum("rebuild", "-", ...flags);
      return first.requests.findLast(({ url }) => url.includes("/scan"))?.timeoutMs;
    };
    expect(await scanTimeoutMs()).toBeGreaterThan(20_000);
    expect(await scanTimeoutMs("--timeout", "10s")).toBeLessThanOrEqual(5_000);
  });

  it("bounds a stream that never ends", async () => {
    first.respond = () => ({ body: '{"key":"a","value":"v"}\n', afterBody: "go on" });
    second.respond = first.respond;
    expect(await kvorum("scan", "--timeout", "300ms")).toMatchObject({ code: 5 });
  });
});

describe("over https", () => {
  const pem = (name: string): string =>
    readFileSync(fileURLToPath(new URL(`../../transport/testing/${name}.pem`, import.meta.url)), "utf8");
  const files = { ca: pem("authority"), cert: pem("certificate"), key: pem("key") };
  const server = createServer({ ...files, requestCert: true }, (_request, response) =>
    response.end('{"revision":7}'),
  );
  let url: string;
  beforeAll(async () => {
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  });
  afterAll(() => server.close());
  const own = ["--tls-cert", "cert", "--tls-key", "key"];

  it.each([
    { flags: ["--tls-ca", "ca", ...own], code: 0, message: "" },
    { flags: own, code: 5, message: "--tls-ca" },
    { flags: ["--tls-ca", "ca"], code: 5, message: "--tls-cert" },
    { flags: ["--tls-ca", "ca", "--tls-cert", "cert"], code: 2, message: "--tls-cert needs --tls-key" },
    { flags: ["--tls-cert", "cert", "--tls-key", "ca"], code: 2, message: "no certificate with its key" },
    { flags: ["--tls-ca", "none"], code: 2, message: "--tls-ca: none cannot be read" },
  ])("$flags exits with $code", async ({ flags, code, message }) => {
    const put = ["put", "k", "v", "--url", url, "--timeout", "60s", ...flags];
    const ended = await first.kvorum(put, { files });
    expect(ended.err).toContain(message);
    expect(ended.code).toBe(code);
  });

  it("the wrong scheme is reported with the URL to try", async () => {
    const get = (base: string) => first.kvorum(["get", "k", "--url", base, "--timeout", "60s"]);
    const [plain, secure] = [url.replace("https", "http"), first.url.replace("http", "https")];
    expect(await get(plain)).toMatchObject({
      code: 5,
      err: `kvorum: ${plain}: the server closed the connection without a response; if it uses TLS, try ${url}\n`,
    });
    expect(await get(secure)).toMatchObject({
      code: 5,
      err: `kvorum: ${secure}: the server does not use TLS: try ${first.url}\n`,
    });
  });
});

describe("a retry", () => {
  it("is made while the error is retryable", async () => {
    second.respond = () => problem(503, "unavailable", refused);
    first.respond = () => (first.requests.length < 3 ? problem(429, "too_busy", refused) : done);
    expect(await kvorum("put", "k", "v")).toMatchObject({ code: 0 });
    expect(second.requests.length).toBe(2);
  });

  it("is made while an attempt at the only address has no response, with the same idempotency key", async () => {
    stopClock();
    first.respond = () => (first.requests.length === 1 ? silentFor(1_500) : done);
    expect(await first.kvorum(["incr", "k", "--timeout", "4s"])).toMatchObject({ code: 0 });
    expect(new Set(first.requests.map(({ headers }) => headers["idempotency-key"])).size).toBe(1);
  });

  it("R24: that is refused leaves an attempt without a response in doubt", async () => {
    stopClock();
    first.respond = () => {
      if (first.requests.length === 1) return silentFor(200);
      vi.setTimerTickMode("interval");
      return problem(503, "unavailable", refused);
    };
    expect(await first.kvorum(["incr", "k", "--timeout", "600ms"])).toMatchObject({ code: 6 });
  });

  it("is not made if every connection is refused", async () => {
    first.close();
    second.close();
    expect(await kvorum("put", "k", "v", "--timeout", "1000d")).toMatchObject({ code: 5 });
  });

  it("is not made for a header value that cannot be sent", async () => {
    const { code, err } = await kvorum("put", "k", "v", "--content-type", "a\nb");
    expect([code, first.requests, second.requests]).toEqual([1, [], []]);
    expect(err).toContain("content-type");
  });

  it("uses the server's clock also when the first address is down", async () => {
    first.close();
    const headers = { date: "Tue, 06 May 2031 07:08:09 GMT" };
    second.respond = () =>
      second.requests.length === 1 ? { ...problem(400, "bad_parameter"), headers } : done;
    expect(await kvorum("incr", "k")).toMatchObject({ code: 0 });
  });

  it.each([
    {
      name: "that is generated",
      argv: [],
      id: /^[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/,
    },
    { name: "from --id", argv: ["--id", "a1"], id: /^a1$/ },
  ])("reuses an idempotency key $name after an unknown outcome", async ({ argv, id }) => {
    first.respond = () => (first.requests.length === 1 ? "hang up" : problem(504, "timeout", unknown));
    second.respond = () => (second.requests.length === 1 ? problem(503, "unavailable", refused) : done);
    expect(await kvorum("put", "k", "v", ...argv)).toMatchObject({ code: 0 });
    const ids = [...first.requests, ...second.requests].map(({ headers }) => headers["idempotency-key"]);
    expect(ids.length).toBe(4);
    expect(new Set(ids).size).toBe(1);
    expect(ids[0]).toMatch(id);
  });

  it.each(["bad_parameter", "idempotency_expired"])(
    "uses the server's clock if the local one is wrong: %s",
    async (code) => {
      // Between the response and the retry no time passes.
      vi.setSystemTime(Date.now());
      const serverMs = Date.parse("2031-05-06T07:08:09Z");
      const headers = { date: new Date(serverMs).toUTCString() };
      first.respond = () => ({ ...problem(400, code), headers });
      second.respond = () => done;
      expect(await kvorum("incr", "k")).toMatchObject({ code: 0 });
      const id = String(second.requests[0]?.headers["idempotency-key"]);
      expect(Number.parseInt(id.slice(0, 13).replace("-", ""), 16)).toBe(serverMs);
    },
  );

  it.each([
    {
      name: "a failed condition settles both attempts",
      answer: problem(412, "precondition_failed"),
      code: 4,
    },
    {
      name: "a forbidden retry leaves the first attempt unknown",
      answer: problem(403, "forbidden"),
      code: 6,
    },
    {
      name: "a retry that finds no leader leaves the first attempt unknown",
      answer: problem(503, "unavailable", refused),
      code: 6,
    },
    {
      name: "an expired idempotency record ends the retries",
      answer: problem(409, "idempotency_expired", { outcome: "unknown", retryable: false }),
      code: 6,
    },
  ])("$name", async ({ answer, code }) => {
    first.respond = () => "hang up";
    second.respond = () => answer;
    expect(await kvorum("put", "k", "v", "--if-absent", "--id", "a1", "--timeout", "30s")).toMatchObject({
      code,
    });
  });
});
