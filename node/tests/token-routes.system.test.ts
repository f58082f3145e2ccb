/**
 * Tries every route and command of every protocol on the keys of one tenant, with a stored token of another
 * prefix and with a metrics token. The lists come from the servers' own tables, so a new route or command
 * fails here unless it rejects both, or is added below as one that reveals no key.
 */
import { once } from "node:events";
import { connect } from "node:net";
import { fastify } from "fastify";
import { afterAll, beforeAll, expect, it } from "vitest";
import { encodeFrames, multiplexType } from "#client/shared";
import { apiSchemas } from "#proto";
import { ConsulService, legacyService, redisCommands } from "#router/compat";
import { openApi, type Service } from "#router/http";
import { type Ports, TokenCluster } from "../testing/token-cluster.ts";

const [key, value] = ["a/key", "private-value"];
let cluster: TokenCluster;
let ports: Ports;
let secrets: Readonly<Record<"stranger" | "metrics", string>>;
let ids: Readonly<Record<string, string>>;
const holders = ["stranger", "metrics"] as const;

beforeAll(async () => {
  cluster = new TokenCluster("hash", 1);
  ports = await cluster.listenAll();
  // The highest role, in every keyspace that a protocol uses.
  const grants = ["default", "consul", "riot"].map(
    (keyspace) => ({ role: "admin", keyspace, prefix: "b/" }) as const,
  );
  secrets = {
    stranger: await cluster.create("stranger", grants),
    metrics: await cluster.create("metrics", [{ role: "metrics" }]),
  };
  const idOf = async (path: string, body: object) =>
    (await cluster.send<{ id: string }>("root", `POST ${path}`, body)).body.id;
  const lease = await idOf("/v1/leases", { ttl: "1h" });
  await cluster.send("root", `PUT /v1/kv/${key}?lease=${lease}`, value);
  const snapshot = await idOf("/v1/snapshots", { prefix: "a/", ttl: "5m" });
  ids = { key, lease, snapshot, keyspace: "default", name: "stranger", id: "1", file: "index.js" };
});

afterAll(async () => {
  expect(cluster.values(key)).toEqual([JSON.stringify(value)]);
  await cluster.close();
});

interface Attempt {
  readonly query?: string;
  readonly body?: unknown;
  readonly type?: string;
}

/** @returns the status; 403 also if the response reports only forbidden operations */
async function attempt(
  secret: string,
  method: string,
  url: string,
  { query = "", body, type }: Attempt = {},
) {
  const headers = { authorization: `Bearer ${secret}`, "content-type": type ?? "application/json" };
  const payload =
    body === undefined ? {} : { body: type === undefined ? JSON.stringify(body) : (body as string) };
  const response = await cluster.settled(fetch(`${url}?${query}`, { method, headers, ...payload }));
  const text = await cluster.settled(response.text());
  expect(text, url).not.toMatch(new RegExp(`${value}|${btoa(`"${value}`).slice(0, 12)}`));
  return /(multiplex|batch)$/.test(url) && text.includes('"code":"forbidden"') ? 403 : response.status;
}

const range = { query: "prefix=a/" };
const attempts: Readonly<Record<string, Attempt>> = {
  putKey: { body: 1 },
  changeKey: { query: "increment=1" },
  batch: { body: { ops: [{ get: { key } }] } },
  transact: { body: { then: [{ delete: { key } }] } },
  multiplex: { type: multiplexType, body: encodeFrames([{ head: `GET /v1/kv/${key}`, body: "" }]) },
  watch: range,
  scan: range,
  deleteRange: range,
  count: range,
  listHistory: range,
  undo: { query: "prefix=a/&since=1772366400000000" },
  grantLease: { body: { ttl: "1h" } },
  openSnapshot: { body: { prefix: "a/" } },
};

/** The operations that reveal and change no key of another prefix, by who may use them. */
const forAll =
  "getStart getHealth getReadiness getOpenApi getDocs getDocsScript getErrorTexts getDashboardFile getAccess";
const allowed = {
  stranger: `${forAll} getRoutes getAddresses grantLease renewLease`.split(" "),
  metrics: `${forAll} getMetrics`.split(" "),
};

interface Documented {
  readonly operationId?: string;
  readonly requestBody?: { readonly content: Record<string, { schema: { $ref?: string } }> };
}

function exampleOf({ requestBody }: Documented): Attempt {
  const name = requestBody?.content["application/json"]?.schema.$ref?.split("/").at(-1) ?? "";
  const body = (apiSchemas as Record<string, { examples?: readonly unknown[] }>)[name]?.examples?.[0];
  return body === undefined ? {} : { body };
}

it.each(holders)("every route of the HTTP API rejects the %s token", async (holder) => {
  const { paths } = openApi("test") as { paths: Record<string, Record<string, Documented>> };
  const passed = new Set<string>();
  let count = 0;
  for (const [template, methods] of Object.entries(paths)) {
    const url = ports.http + template.replaceAll(/\{(\w+)\}/g, (_, name) => ids[name] ?? "");
    for (const [method, operation] of Object.entries(methods)) {
      const { operationId } = operation;
      if (operationId === undefined || method === "head" || method === "options") continue;
      const id = operationId.replace(/(ByQuery)?(InKeyspace)?$/, "");
      // The pages are large or absent here, and `allowed` lists them by name.
      if (/^get(Start|Docs|DashboardFile|OpenApi)/.test(id)) continue;
      // It shows a token its own keys, which needs the monitor: node/monitor/top.cluster.test.ts checks that.
      if (id === "getTop" && holder === "stranger") continue;
      const request = attempts[id] ?? exampleOf(operation);
      const query = [request.query, operationId.includes("ByQuery") && `key=${key}`]
        .filter(Boolean)
        .join("&");
      const status = await attempt(secrets[holder], method.toUpperCase(), url, { ...request, query });
      if (status !== 403) passed.add(status < 300 ? id : `${operationId}: ${status}`);
      count += 1;
    }
  }
  expect([...passed].filter((id) => !allowed[holder].includes(id))).toEqual([]);
  expect(count).toBeGreaterThan(90);
  expect(passed.has("getMetrics")).toBe(holder === "metrics");
});

/** The methods and paths that a service registers. */
function routesOf(service: Service): (readonly [string, string])[] {
  const routes: (readonly [string, string])[] = [];
  const app = fastify({ exposeHeadRoutes: false });
  app.addHook("onRoute", ({ method, url }) => {
    if (typeof method === "string" && method !== "HEAD") routes.push([method, url]);
  });
  service.register(app);
  service.close?.();
  return routes;
}

const compatBodies: Readonly<Record<string, unknown>> = {
  "/v1/txn": [{ KV: { Verb: "get", Key: key } }],
  "/v1/session/create": {},
};
/** A session belongs to no key, and a renewal only extends the life of its keys. */
const sessionRoutes = /^\/v1\/(session\/(create|renew|info)|agent)/;

it.each(holders)("every Consul and legacy route rejects the %s token", async (holder) => {
  const services = [
    [ports.consul, new ConsulService(cluster.backend)],
    [ports.http, legacyService({ isStrict: true })(cluster.backend)],
  ] as const;
  const passed: string[] = [];
  for (const [base, service] of services) {
    const routes = routesOf(service);
    expect(routes.length).toBeGreaterThan(10);
    for (const [method, route] of routes) {
      const path = route
        .replace(/:what\((\w+).*/, "$1")
        .replace(":id", ids["lease"] ?? "")
        .replace(/:\w+/, "a")
        .replace("*", key);
      const body =
        method === "POST" || method === "PUT" ? { body: compatBodies[route] ?? { [key]: "v" } } : {};
      // Without a key, Consul's routes address the whole tree.
      const query = /^\/v1\/kv\/?$/.test(route) ? "recurse" : base === ports.http ? `key=${key}&value=v` : "";
      const status = await attempt(secrets[holder], method, base + path, { query, ...body });
      const isEmptyKey = status === 400 && /^\/(v1\/kv|key|rastore)\/?$/.test(route) && method !== "POST";
      if (status !== 403 && !isEmptyKey && !(holder === "stranger" && sessionRoutes.test(route)))
        passed.push(`${method} ${route}: ${status}`);
    }
  }
  expect(passed).toEqual([]);
});

/** The commands that concern only the connection or the server's version. */
const keyless =
  "PING ECHO HELLO AUTH CLIENT COMMAND CONFIG FUNCTION INFO SELECT READONLY READWRITE MULTI EXEC DISCARD UNWATCH RESET QUIT TIME";
/** The commands inside a script are checked: see test/integration/redis-scripts.test.ts. */
const scripting = ["EVAL", "EVALSHA", "EVAL_RO", "EVALSHA_RO", "SCRIPT"];

it.each(holders)("every Redis command rejects the %s token", async (holder) => {
  const socket = connect(ports.redis, "127.0.0.1");
  const ask = async (line: string): Promise<string> => {
    socket.write(`${line}\r\n`);
    return String(await cluster.settled(once(socket, "data")));
  };
  expect(await ask(`AUTH ${secrets[holder]}`)).toBe("+OK\r\n");
  const names = [...redisCommands].filter(([name]) => ![...keyless.split(" "), ...scripting].includes(name));
  expect(names.length).toBeGreaterThan(30);
  for (const [name, { arity }] of names) {
    const words = [name, name === "SCAN" ? "0" : key, "1", "1"].slice(0, Math.abs(arity));
    expect(await ask(words.join(" ")), name).toMatch(/^-NOPERM/);
  }
  expect([await ask("MULTI"), await ask(`DEL ${key}`), await ask("EXEC")].join("")).toMatch(
    /NOPERM.*EXECABORT/s,
  );
  socket.destroy();
});
