/** Generates a client from the document that the packed package serves, compiles it, and runs it. @module */
import { afterAll, beforeAll, expect, it } from "vitest";
import { apiSchemas } from "#proto";
import { MigrationFixture } from "./fixture.ts";

const fixture = new MigrationFixture();
const compile = "tsc --strict --target es2022 --module nodenext";

const program = `
import createClient from "openapi-fetch";
import type { paths } from "./api.js";

declare const process: { env: Record<string, string> };
const api = createClient<paths>({ baseUrl: process.env.KVORUM_URL });
const at = (key: string) => ({ params: { path: { key } } });
const raw = (type: string) => ({ bodySerializer: (body: unknown) => body, headers: { "Content-Type": type } });

await api.PUT("/v1/kv/{key}", { ...at("k/é b"), body: { name: "Ada" } });
await api.PUT("/v1/kv/{key}", { ...at("k/text"), body: "plain", ...raw("text/plain") });
await api.PUT("/v1/kv/{key}", { ...at("k/bytes"), body: Uint8Array.of(255), ...raw("image/png") });
const object = await api.GET("/v1/kv", { params: { query: { key: "k/é b" } } });
const text = await api.GET("/v1/kv/{key}", { ...at("k/text"), parseAs: "text" });
const absent = await api.GET("/v1/kv/{key}", at("absent"));
const scan = await api.GET("/v1/scan", { params: { query: { prefix: "k/" } } });
const counter = await api.POST("/v1/kv", { params: { query: { key: "n", increment: 2 } } });
const batch = await api.POST("/v1/batch", { body: { ops: [{ get: { key: "n" } }] } });
const lease = await api.POST("/v1/leases", { body: { ttl: "1h" } });
const txn = await api.POST("/v1/txn", {
  body: { if: [{ key: "t", exists: false }], then: [{ put: { key: "t", value: "1", lease: lease.data!.id } }] },
});
const config = await api.PATCH("/v1/admin/config", { body: { rebalance_enabled: false } });
const nodes = await api.GET("/v1/admin/nodes");
const events = await api.GET("/v1/admin/events", { params: { header: { Accept: "application/json" } } });
const query = { prefix: ["k/", "t"] };
const watch = await api.GET("/v1/watch", { params: { query }, parseAs: "stream" });
await watch.data?.cancel();

console.log(JSON.stringify({
  object: object.data,
  text: text.data,
  absent: absent.error?.code,
  scan: scan.data?.items.map(({ value }) => value),
  counter: counter.data && "value" in counter.data && counter.data.value,
  batch: batch.data?.results.map((result) => "value" in result && result.value),
  txn: txn.data?.succeeded,
  config: config.data?.rebalance_enabled,
  nodes: nodes.data?.items.length,
  events: Array.isArray(events.data?.items),
  watch: watch.response.status,
}));
`;

/** This compiles with the document of 0.7.0. */
const earlierProgram = `
import createClient from "openapi-fetch";
import type { paths } from "./api.js";

const api = createClient<paths>();
(await api.GET("/v1/kv", { params: { query: { key: "k" } } })).data?.toUpperCase();
await api.GET("/v1/admin/events", { parseAs: "stream" });
const settings = (await api.GET("/v1/admin/config")).data!;
const body = { ...settings, replicas: settings.replicas + 2 };
(await api.PATCH("/v1/admin/config", { body })).data?.replicas.toFixed();
const move = { params: { path: { id: 1 } }, body: { from: "n1", to: "n2" } };
const moved = (await api.POST("/v1/admin/shards/{id}/move", move)).data!;
console.log("state" in moved ? moved.state : moved.operation);
`;

beforeAll(async () => {
  // The generator needs the compiler API of TypeScript 5.
  await fixture.start("openapi-typescript@7.13.0", "openapi-fetch@0.17.0", "typescript@5.9.3");
  await fixture.run("REDOCLY_TELEMETRY=off openapi-typescript $KVORUM_URL/openapi.json -o api.d.ts");
});
afterAll(() => fixture.scope.end());

it("a generated client compiles and works", async () => {
  fixture.project.write("main.ts", program);
  expect(JSON.parse(await fixture.run(`${compile} main.ts; node main.js`))).toEqual({
    object: { name: "Ada" },
    text: "plain",
    absent: "not_found",
    scan: [{ base64: "/w==" }, "plain", '{"name":"Ada"}'],
    counter: 2,
    batch: ["2"],
    txn: true,
    config: false,
    nodes: 1,
    events: true,
    watch: 200,
  });
});

it("a program for an earlier release compiles with a regenerated client", async () => {
  fixture.project.write("earlier.ts", earlierProgram);
  expect(await fixture.attempt(`${compile} --noEmit earlier.ts`)).toMatchObject({ code: 0, out: "" });
});

it("every example of a schema has the generated type", async () => {
  // The example of the settings is partial, as in a request.
  const typeOf = (name: string): string => (name === "Settings" ? "SettingsChange" : name);
  const lines = Object.entries(apiSchemas).flatMap(([name, schema]) =>
    "examples" in schema
      ? [`${JSON.stringify(schema.examples)} satisfies components["schemas"]["${typeOf(name)}"][];`]
      : [],
  );
  fixture.project.write("examples.ts", ['import type { components } from "./api.js";', ...lines].join("\n"));
  expect(await fixture.attempt(`${compile} --noEmit examples.ts`)).toMatchObject({ code: 0, out: "" });
});
