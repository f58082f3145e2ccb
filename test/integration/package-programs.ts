/**
 * The part of `package.test.ts` that runs the installed client as programs do, against a real node.
 * @module
 */
import { once } from "node:events";
import { statSync, writeFileSync } from "node:fs";
import { createServer, request as httpRequest, type RequestListener, type Server } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { build } from "esbuild";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { freePorts } from "#transport/testing/ports";
import { runPage } from "../support/launcher/browser.ts";
import { browserPath } from "../support/launcher/chromium.ts";
import { runCommand } from "../support/launcher/command.ts";
import { Dev, devPorts } from "../support/launcher/dev.ts";
import { authorityPath, nginxPath, startNginx } from "../support/launcher/nginx.ts";
import { root } from "../support/launcher/root.ts";
import { fileScope } from "../support/launcher/test-scope.ts";

/** Declares `use`, which returns "1 2 3" after a lone call, two watches, and calls that conflict. */
const use = `async function use(options) {
  const kv = new Kvorum({ timeout: "1m", ...options });
  const key = crypto.randomUUID();
  const { value } = await kv.increment(key + "/count");
  const watches = [];
  for (const _ of [1, 2]) {
    watches.push(kv.watch({ key })[Symbol.asyncIterator]());
    await watches.at(-1).next();
  }
  await kv.get(key);
  await kv.put(key, 2);
  const changes = await Promise.all(watches.map((watch) => watch.next()));
  const read = await kv.get(key);
  if (changes.some((change) => change.value.entry.value !== read.value)) throw new Error("a watch is wrong");
  const add = (tx) => tx.update(key + "/sum", (sum = 0) => sum + 1);
  await Promise.all([1, 2, 3].map(() => kv.transaction(add)));
  const sum = await kv.get(key + "/sum");
  await kv.close();
  return [value, read.value, sum.value].join(" ");
}`;

const unavailable = JSON.stringify({ code: "unavailable", outcome: "not_applied", retryable: false });

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const serve = (listener: RequestListener): Promise<string> => listen(createServer(listener));

/** Starts a forward proxy to the ports of this machine. It adds the method of each request to `methods`. */
function startProxy(methods: string[]): Promise<string> {
  const server = createServer((request, response) => {
    const { method = "", headers, url = "" } = request;
    const { port, pathname, search } = new URL(url);
    methods.push(method);
    const options = { host: "127.0.0.1", port, path: pathname + search, method, headers, agent: false };
    const forwarded = httpRequest(options, (received) => {
      pipeline(received, response.writeHead(received.statusCode ?? 502, received.headers), () => {});
    });
    pipeline(request, forwarded, () => {});
  });
  server.on("upgrade", (_request, socket) => socket.end("HTTP/1.1 400 No\r\nContent-Length: 0\r\n\r\n"));
  server.on("connect", ({ url = "" }, socket) => {
    methods.push("CONNECT");
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    pipeline(socket, connect(Number(url.split(":")[1]), "127.0.0.1"), socket, () => {});
  });
  return listen(server);
}

/**
 * @param app - the project in which both packages are installed
 * @param main - its `kvorum` command
 */
export function describePrograms(app: string, main: string): void {
  const scope = fileScope();
  let url: string;

  /** Runs Node in the project. @returns its stdout */
  async function node(args: readonly string[], variables = {}): Promise<string> {
    const environment = { KVORUM_URL: url, ...variables };
    const { code, out, err } = await runCommand(process.execPath, args, { folder: app, environment });
    expect(code, err + out).toBe(0);
    return out.trim();
  }

  function program(code: string, variables = {}): Promise<string> {
    const whole = `import { Kvorum } from "kvorum-client"; ${use} ${code}`;
    return node(["--input-type=module", "-e", whole], variables);
  }

  beforeAll(async () => {
    const ports = await devPorts(1);
    // The node's own supervisor must not ask a proxy, and none listens at this address.
    const environment = {
      NODE_USE_ENV_PROXY: "1",
      HTTP_PROXY: `http://127.0.0.1:${await freePorts(1)}`,
    };
    const flags = ["--nodes", "1", "--shards", "1"];
    const dev = new Dev({ folder: scope.folder(), ports, flags, main, environment });
    scope.defer(() => dev.process.stop().finally(() => dev.close()));
    await dev.untilReady();
    url = `http://127.0.0.1:${ports.http}`;
  });

  it.each([
    { format: "esm", file: "import.mjs", load: 'import { Kvorum } from "kvorum-client";' },
    { format: "esm", file: "require.mjs", load: 'const { Kvorum } = require("kvorum");' },
    { format: "cjs", file: "import.cjs", load: 'import { Kvorum } from "kvorum";' },
  ] as const)(
    "runs in a bundle for Node of the format $format, after $load",
    async ({ format, file, load }) => {
      const outfile = join(scope.folder(), file);
      const stdin = { contents: `${load} ${use} use().then(console.log);`, resolveDir: app };
      await build({ stdin, outfile, format, bundle: true, platform: "node", logLevel: "error" });
      expect(await node([outfile])).toBe("1 2 3");
      expect(statSync(outfile).size).toBeLessThan(700 * 1024);
    },
  );

  it.each([
    { runner: "vi", load: 'await import("kvorum-client")', head: 'import { expect, it, vi } from "vitest";' },
    { runner: "jest", load: 'require("kvorum-client")', head: "" },
  ])("calls, watches and retries under the fake timers of $runner", async ({ runner, load, head }) => {
    const suite = `${head} ${runner}.useFakeTimers(); const { Kvorum } = ${load}; ${use}
      it("works although it was loaded under fake timers, and after a call under real ones", async () => {
        expect(await use()).toBe("1 2 3");
        ${runner}.useRealTimers();
        expect(await use()).toBe("1 2 3");
        ${runner}.useFakeTimers();
        expect(await use()).toBe("1 2 3");
        const refused = new Kvorum({ url: process.env.REFUSING_URL, timeout: 200 }).get("a");
        await expect(refused).rejects.toMatchObject({ retryable: true });
      }, 100_000);`;
    const file = runner === "vi" ? "timers.test.mjs" : "timers.test.cjs";
    writeFileSync(join(app, file), suite);
    writeFileSync(join(app, "vitest.config.mjs"), "export default {};");
    const jestConfig = JSON.stringify({ transform: {}, cacheDirectory: scope.folder(), watchman: false });
    const command =
      runner === "vi"
        ? [join(root, "node_modules/vitest/vitest.mjs"), "run"]
        : [join(root, "node_modules/jest/bin/jest.js"), "--config", jestConfig, "--runTestsByPath"];
    await node([...command, file], { REFUSING_URL: `http://127.0.0.1:${await freePorts(1)}` });
  });

  it("follows Node's proxy, as the command does, and only if Node is set to", async () => {
    const methods: string[] = [];
    const HTTP_PROXY = `http://${await startProxy(methods)}`;
    const proxied = { HTTP_PROXY, NODE_USE_ENV_PROXY: "1" };
    await node([main, "put", "a", "1"], { HTTP_PROXY });
    await node([main, "put", "a", "1"], { ...proxied, NO_PROXY: "127.0.0.1" });
    expect(methods).toEqual([]);
    await node([main, "put", "a", "1"], proxied);
    expect(methods.splice(0)).toEqual(["PUT"]);
    expect(await program("console.log(await use());", proxied)).toBe("1 2 3");
    expect(methods).toContain("PUT");
  });

  it("R24: in a browser, shows that a write was resent, and lets no read wait for another", async (context) => {
    if (browserPath === undefined) context.skip("there is no Chromium");
    let writes = 0;
    let finishRead: (() => void) | undefined;
    const address = await serve(({ method, socket }, response) => {
      response.setHeader("access-control-allow-origin", "*").setHeader("access-control-allow-headers", "*");
      response.setHeader("access-control-allow-methods", "*").setHeader("content-type", "text/plain");
      if (method === "OPTIONS") response.end();
      else if (method === "PUT" && ++writes === 1) socket.destroy();
      else if (method === "PUT") response.writeHead(503).end(unavailable);
      else if (finishRead === undefined) finishRead = () => response.end("old");
      else response.end("new", finishRead);
    });
    // The page's clock stands still, so that both reads have the same URL. A cache would hold one for 20 s.
    const script = (): string => `import { Kvorum } from "/client/mod.js";
      const options = { url: "${address}", retry: false, batching: false, seams: { nowMs: () => 0 } };
      const kv = new Kvorum({ ...options, timeout: "19s" });
      const reads = await Promise.all([kv.get("a"), kv.get("a")]);
      const { outcome } = await kv.put("a", 1).catch((error) => error);
      tell([...reads.map(({ value }) => value).sort(), outcome]);`;
    expect(await runPage({ folder: scope.folder(), script })).toEqual(["new", "old", "unknown"]);
    expect(writes).toBe(2);
  });

  describe("behind nginx with TLS and HTTP/2", () => {
    const trusted = { NODE_EXTRA_CA_CERTS: authorityPath };

    it("works beside the program's fetch, through it, and through a proxy's tunnel", async (context) => {
      if (nginxPath === undefined) context.skip("there is no nginx");
      const locations = `proxy_http_version 1.1;
        location = /protocol { return 200 $server_protocol; }
        location = /v1/watch {
          proxy_pass ${url}; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;
        }
        location / { proxy_pass ${url}; proxy_cache responses; proxy_cache_lock on; proxy_cache_valid any 1h; }`;
      const KVORUM_URL = await startNginx(scope, "", locations);
      // The program's own response stays open while the client opens its watches.
      const besideFetch = `const url = process.env.KVORUM_URL;
        console.log(await (await fetch(url + "/protocol")).text());
        const own = await fetch(url + "/v1/watch?key=own");
        console.log(await use(), await use({ fetch }));
        await new Kvorum().put("own", "last");
        for await (const text of own.body.pipeThrough(new TextDecoderStream())) if (text.includes("last")) break;`;
      expect(await program(besideFetch, { KVORUM_URL, ...trusted })).toBe("HTTP/2.0\n1 2 3 1 2 3");
      const methods: string[] = [];
      const tunnelled = {
        KVORUM_URL,
        NODE_USE_ENV_PROXY: "1",
        HTTPS_PROXY: `http://${await startProxy(methods)}`,
      };
      const withTls = `console.log(await use({ tls: { ca: fs.readFileSync("${authorityPath}") } }));`;
      expect(await program(withTls, tunnelled)).toBe("1 2 3");
      expect(new Set(methods.splice(0))).toEqual(new Set(["CONNECT"]));
      await node([main, "put", "a", "1"], { ...tunnelled, ...trusted });
      expect(methods).toEqual(["CONNECT"]);
    });

    it("R24: shows that nginx has resent a write to another node, as the command does", async (context) => {
      if (nginxPath === undefined) context.skip("there is no nginx");
      const crashing = await serve(({ socket }) => socket.destroy());
      const stopping = await serve((_request, response) => response.writeHead(503).end(unavailable));
      const upstreams = `upstream nodes { server ${crashing} max_fails=0; server ${stopping} backup; }`;
      const KVORUM_URL = await startNginx(scope, upstreams, "location / { proxy_pass http://nodes; }");
      const code = `for (const options of [{}, { fetch }])
        await new Kvorum({ retry: false, ...options }).put("a", 1).catch((error) => console.log(error.outcome));`;
      expect(await program(code, { KVORUM_URL, ...trusted })).toBe("unknown\nunknown");
      const put = [main, "put", "a", "1", "--url", KVORUM_URL];
      expect(await runCommand(process.execPath, put, { folder: app, environment: trusted })).toMatchObject({
        code: 6,
      });
    });
  });
}
