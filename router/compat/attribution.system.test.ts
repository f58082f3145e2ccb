// @module-tag slow
import { expect, it, onTestFinished } from "vitest";
import { encodeFrames, multiplexType } from "#client/shared";
import { parseTokenFile, type TokenRule } from "#router/http";
import { httpFixtures, rawRequest } from "#router/http/fixture";
import { legacyService } from "./http-stores/service.ts";

const createFixture = httpFixtures(onTestFinished);
const tokens = parseTokenFile("named ada:write@default\nplain write") as TokenRule[];
const frames = Buffer.from(encodeFrames([{ head: "PUT /v1/kv/a", body: "v" }]));

it.each([
  ["PUT", "/v1/kv/a", "1"],
  ["DELETE", "/v1/kv/a", ""],
  ["POST", "/v1/kv/a?increment=1", ""],
  ["POST", "/v1/batch", '{"ops":[{"delete":{"key":"a"}}]}'],
  ["POST", "/v1/txn", '{"then":[{"delete":{"key":"a"}}]}'],
  ["POST", "/v1/multiplex", frames],
  ["DELETE", "/v1/scan?prefix=a", ""],
  ["POST", "/key", '{"a":"v"}'],
] as const)("%s %s has the token's name and the request's action", async (method, url, payload) => {
  const fixture = createFixture({ tokens, compatService: legacyService({ isStrict: false }) });
  const send = (token: string, action?: string): Promise<unknown> => {
    const type =
      payload === "" ? {} : { "content-type": payload === frames ? multiplexType : "application/json" };
    const headers = {
      authorization: `Bearer ${token}`,
      ...type,
      ...(action === undefined ? {} : { "kvorum-action": action }),
    };
    return fixture.server.inject({ method, url, payload, headers });
  };
  await send("named");
  await send("named", "job-7");
  await send("plain", "job-8");
  await send("plain");
  for (const invalid of ["", "two words", "x".repeat(65)]) await send("named", invalid);
  expect([...fixture.attributions, ...fixture.rangeDeletes.map(({ attribution }) => attribution)]).toEqual([
    { by: "ada", action: "" },
    { by: "ada", action: "job-7" },
    { by: "", action: "job-8" },
    undefined,
  ]);
});

it("the fast path attributes a write too, and names an invalid action", async () => {
  const fixture = createFixture({ tokens });
  const { port } = await fixture.server.listen("127.0.0.1", 0);
  const head = "DELETE /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer named\r\nKvorum-Action:";
  await rawRequest(port, `${head} job-7\r\n\r\n`);
  const { status, body } = await rawRequest(port, `${head} a b\r\n\r\n`);
  expect([status, JSON.parse(body).detail]).toEqual([400, expect.stringContaining("Kvorum-Action")]);
  expect(fixture.attributions).toEqual([{ by: "ada", action: "job-7" }]);
});
