import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { brotliCompressSync, gzipSync } from "node:zlib";
import { afterAll, expect, it, onTestFinished } from "vitest";
import { parseTokenFile, type TokenRule } from "../../auth/access.ts";
import { httpFixtures } from "../../testing/fixture.ts";

const folder = mkdtempSync(join(tmpdir(), "kvorum-dashboard-"));
afterAll(() => rmSync(folder, { recursive: true }));
mkdirSync(join(folder, "dashboard"));
for (const name of ["index.html", "dashboard/a-1.js", "outside.js"]) {
  writeFileSync(join(folder, `${name}.br`), brotliCompressSync(name));
  writeFileSync(join(folder, `${name}.gz`), gzipSync(name));
}

function getter() {
  const { server } = httpFixtures(onTestFinished)({
    tokens: parseTokenFile("reader read\napp write@users app/") as TokenRule[],
    dashboard: {
      folder,
      monitor: {
        activity: (_query, done) => done(undefined),
        slowRequests: (done) => done({ threshold_ms: 1, items: [], missing: [] }),
        top: () => {},
        views: (done) => done({ views: [], missing: [] }),
      },
    },
  });
  return (url: string, headers: Record<string, string> = {}) =>
    server.inject({ url, headers: { host: "localhost", ...headers } });
}

it("/ is the dashboard for a browser, and still a redirect for any other client", async () => {
  const get = getter();
  const page = await get("/", { accept: "text/html,application/xhtml+xml,*/*;q=0.8" });
  expect([page.body, page.headers["cache-control"], page.headers.vary]).toEqual([
    "index.html",
    "no-cache",
    "Accept, Accept-Encoding",
  ]);
  for (const accept of ["*/*", "application/json"])
    expect((await get("/", { accept })).headers.location).toBe("/docs");
});

it("a file needs no token, and comes in the best coding that the client accepts", async () => {
  const get = getter();
  const codingFor = async (accepted: string) =>
    (await get("/dashboard/a-1.js", { "accept-encoding": accepted })).headers["content-encoding"];
  expect(await Promise.all(["gzip, br", "br;q=0, *", "identity"].map(codingFor))).toEqual([
    "br",
    "gzip",
    undefined,
  ]);
  const { body, headers } = await get("/dashboard/a-1.js");
  expect([body, headers["cache-control"]]).toEqual(["dashboard/a-1.js", "max-age=31536000, immutable"]);
});

it.each(["absent.js", "a-1.js.gz", "..%2Foutside.js", "a-1.js%00", `${"a".repeat(300)}.js`])(
  "/dashboard/%s is not found",
  async (name) => {
    expect((await getter()(`/dashboard/${name}`)).statusCode).toBe(404);
  },
);

it.each([
  ["/v1/slow-requests", 200],
  ["/v1/setting-descriptions", 200],
  ["/v1/activity?node=n9", 404],
])("%s needs a token that may read everything", async (url, status) => {
  const get = getter();
  const responses = await Promise.all(
    ["", "app", "reader"].map((token) => get(url, { authorization: `Bearer ${token}` })),
  );
  expect(responses.map(({ statusCode }) => statusCode)).toEqual([401, 403, status]);
});

it("a restricted token learns its permissions, and nothing about the cluster", async () => {
  const get = getter();
  const as = (token: string) => ({ authorization: `Bearer ${token}` });
  expect((await get("/v1/access", as("app"))).json()).toMatchObject({
    level: "write",
    keyspace: "users",
    prefix: "app/",
    token_required: true,
  });
  const requests = [
    get("/v1/access"),
    get("/v1/activity", as("app")),
    get("/v1/views", as("app")),
    get("/v1/views", as("reader")),
  ];
  expect((await Promise.all(requests)).map(({ statusCode }) => statusCode)).toEqual([401, 403, 403, 200]);
});
