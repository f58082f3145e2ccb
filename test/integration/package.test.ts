// @module-tag slow
import {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { basename, join } from "node:path";
import { build } from "vite";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { printFigure } from "../support/figures.ts";
import { runCommand } from "../support/launcher/command.ts";
import { devPorts } from "../support/launcher/dev.ts";
import { ManagedProcess } from "../support/launcher/processes.ts";
import { root } from "../support/launcher/root.ts";
import { importsOf } from "../support/source.ts";
import { until } from "../support/wait.ts";

/** Inside the repository, so that the package's dependencies resolve from its node_modules, offline. */
const folder = join(root, ".cache/test/package");
const app = join(folder, "app");
const installed = join(app, "node_modules/kvorum");
const main = join(installed, "dist/node/main.js");
const tsc = join(root, "node_modules/typescript/bin/tsc");
const stores = ["express-rate-limit", "express-session", "keyv", "unstorage"];
const adapters = [...stores, "opentelemetry"];
/**
 * An optional peer of `kvorum-client` only. `kvorum` bundles it, and with a peer
 * that is also bundled, `npm ci` of npm 10 rejects a project that has another version (ADR 81).
 */
const tracingApi = "@opentelemetry/api";

/**
 * @returns its stdout
 * @throws Error with its output if it fails
 */
async function run(program: string, args: readonly string[], options = {}): Promise<string> {
  const { code, out, err } = await runCommand(program, args, { folder: app, ...options });
  if (code !== 0) throw new Error(`${program} ${args.join(" ")} exited with ${code}: ${err}${out}`);
  return out;
}

function manifestOf(name: string): Record<string, Record<string, unknown> | undefined> {
  return JSON.parse(readFileSync(join(app, "node_modules", name, "package.json"), "utf8"));
}

/** The package's own modules and declarations, without the bundles. */
function filesOf(name: string): readonly string[] {
  const paths = readdirSync(join(app, "node_modules", name), { recursive: true, encoding: "utf8" });
  const bundled = /^(node_modules\/|dist\/vendor\/|dist\/cjs\/sim\/kit\/mod\.js)/;
  return paths.filter((path) => /\.[jt]s$/.test(path) && !bundled.test(path));
}

/** The other packages that a package's code and types import. */
function importedBy(name: string): readonly string[] {
  const specifiers = filesOf(name).flatMap((path) =>
    importsOf(readFileSync(join(app, "node_modules", name, path), "utf8")),
  );
  const packages = specifiers.flatMap((text) => /^(?![.#]|node:)(@[^/]+\/)?[^/]+/.exec(text)?.[0] ?? []);
  return [...new Set(packages)].sort();
}

function examplesOf(page: string): readonly string[] {
  const text = readFileSync(join(root, page), "utf8");
  return [...text.matchAll(/^```ts\n(.*?)^```$/gms)].map(([, code]) => code ?? "");
}

/** Declarations that the examples of a page assume. */
const around = `
declare const kv: import("kvorum").Kvorum;
declare const users: import("kvorum").Keys<{ name: string; age: number }>;
declare const jobs: string[];
declare function run(job: string, options: { fence: number }): Promise<void>;
`;

beforeAll(async () => {
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(app, { recursive: true });
  writeFileSync(join(app, "package.json"), JSON.stringify({ type: "module" }));
  for (const [name, source] of Object.entries({ kvorum: ".", "kvorum-client": "packages/client" })) {
    const tarball = await run("npm", ["pack", join(root, source), "--ignore-scripts"]);
    const target = join(app, "node_modules", name);
    mkdirSync(target, { recursive: true });
    await run("tar", ["-xzf", tarball.trim(), "--strip-components=1", "-C", target]);
  }
  const pages = { readme: "README.md", client: "docs/guides/client.md" };
  for (const [name, page] of Object.entries(pages))
    examplesOf(page).forEach((code, i) => {
      writeFileSync(join(app, `${name}${i}.ts`), `${code}\nexport {};\n`);
    });
  writeFileSync(join(app, "around.d.ts"), around);
});

afterAll(() => rmSync(folder, { recursive: true, force: true }));

describe("the package as it is packed", () => {
  it.each([
    { where: "Node", module: "nodenext", moduleResolution: "nodenext", lib: ["es2022"], types: ["node"] },
    { where: "a page", module: "esnext", moduleResolution: "bundler", lib: ["es2022", "dom"], types: [] },
  ])("has types for the examples of the documentation, in $where", async ({ where, ...options }) => {
    const compilerOptions = {
      ...options,
      target: "es2022",
      strict: true,
      skipLibCheck: false,
      outDir: where,
    };
    writeFileSync(join(app, "tsconfig.json"), JSON.stringify({ compilerOptions, include: ["*.ts"] }));
    await run(process.execPath, [tsc]);
  });

  it("holds no test support but kvorum/testing", () => {
    const support =
      /fixture|harness|\brig\b|fuzz(?!y)|mutants|conformance|\.test\.|^dist\/test\/|\/testing\//;
    // `kvorum/testing` runs on the simulated disk and network.
    const simulated = /^dist\/(storage|transport)\/testing\/(mod|memory-\w+|cold-engine|sim-network)\.js$/;
    expect(filesOf("kvorum").filter((path) => support.test(path) && !simulated.test(path))).toEqual([]);
    expect(filesOf("kvorum")).toContain("dist/sim/kit/mod.js");
  });

  it("writes the code cache by the program that the install.sh of each release runs", async () => {
    expect(await run(process.execPath, [join(installed, "dist/storage/rocks/rocks-install.js")])).toBe("");
    expect(readFileSync(join(installed, "dist/node/server/bundle.cjs.cache")).length).toBeGreaterThan(0);
  });

  it("runs a test cluster where require cannot load an ES module, as in Jest", async () => {
    const code = `require("kvorum/testing").startTestCluster({ nodes: 1, shards: 1 }).then(async (cluster) => {
      const kv = cluster.client();
      console.log(kv instanceof require("kvorum").Kvorum, (await kv.increment("a")).value);
    })`;
    expect(await run(process.execPath, ["--no-experimental-require-module", "-e", code])).toBe("true 1\n");
  });

  it("holds the built dashboard with the licences of its libraries, and no screenshot", () => {
    const files = readdirSync(installed, { recursive: true, encoding: "utf8" });
    expect(files).toEqual(expect.arrayContaining(["dist/web/index.html.br", "dist/web/LICENSES.md"]));
    expect(files.filter((path) => /^dist\/web\/dashboard\/.*\.js\.(br|gz)$/.test(path))).toHaveLength(2);
    expect(files.filter((path) => /^dist\/.*\.png$/.test(path))).toEqual([]);
  });

  it("depends on exactly the packages that it imports", () => {
    const { dependencies, peerDependencies } = manifestOf("kvorum");
    // Served as a file by /docs.
    const used = [...importedBy("kvorum"), "rapidoc"];
    expect(Object.keys({ ...dependencies, ...peerDependencies }).sort()).toEqual(used.sort());
  });

  it("has the version and licence of each package that is compiled into it", () => {
    const licences = readFileSync(join(installed, "dist/vendor/LICENSES.md"), "utf8");
    for (const name of ["fastify", "cookie", "minio"])
      expect(licences).toMatch(new RegExp(`## ${name} - \\d`));
  });

  it("has a prepare hook that succeeds without the build scripts, as npm install in the unpacked tarball needs", async () => {
    // A script of the user's project must not be mistaken for ours.
    mkdirSync(join(app, "scripts"));
    writeFileSync(join(app, "scripts/setup.mjs"), "process.exit(1);");
    for (const name of ["kvorum", "kvorum-client"]) {
      const hook = String(manifestOf(name)["scripts"]?.["prepare"]);
      expect(await run("sh", ["-c", hook], { folder: join(app, "node_modules", name) })).toBe("");
    }
  });

  it("loads each export", async () => {
    const names = Object.keys(manifestOf("kvorum")["exports"] ?? {}).map((path) => join("kvorum", path));
    const code = `for (const name of ${JSON.stringify(names)}) console.log(Object.keys(await import(name)).length > 0)`;
    expect(await run(process.execPath, ["--input-type=module", "-e", code])).toBe(
      "true\n".repeat(names.length),
    );
  });

  it("runs every command, and what the README shows", async () => {
    const { http, nats } = await devPorts(3);
    const environment = { KVORUM_URL: `http://127.0.0.1:${http}` };
    const ran = new Set<string>();
    const kvorum = (line: string, input = ""): Promise<string> => {
      ran.add(line.split(" ")[0] ?? "");
      return run(process.execPath, [main, ...line.split(" ")], { environment, input });
    };
    const start = async (
      args: readonly string[],
      isReady: (lines: string) => unknown,
    ): Promise<ManagedProcess> => {
      ran.add(args[0] ?? "");
      const lines: string[] = [];
      const logPath = join(folder, `${args[0]}.log`);
      const command = [process.execPath, main, ...args];
      const child = new ManagedProcess({ command, environment, logPath, onLine: (line) => lines.push(line) });
      onTestFinished(() => child.kill());
      await until(`${args[0]} is ready`, async () => !child.running || (await isReady(lines.join("\n"))));
      expect(child.running, readFileSync(logPath, "utf8")).toBe(true);
      return child;
    };

    const data = join(folder, "data");
    const ports = ["--http-port", `${http}`, "--nats-port", `${nats}`];
    const dev = await start(
      ["dev", "--data", data, "--nodes", "1", "--shards", "2", "--history", "1h", ...ports],
      (lines) => /^ready/m.test(lines),
    );
    // `dev` starts its node with this command.
    ran.add("node");

    // The example would otherwise watch forever.
    const end = `const { log } = console;
      console.log = (said) => { log(JSON.stringify(said)); if (said.type === "ready") process.exit(0); };`;
    writeFileSync(join(app, "end.js"), end);
    const said = await run(process.execPath, ["--import", "./end.js", "Node/readme0.js"], { environment });
    expect(
      said
        .trim()
        .split("\n")
        .map((line) => JSON.parse(line)),
    ).toMatchObject([
      { key: "users/ada", value: { name: "Ada" } },
      { value: 1 },
      { type: "put", entry: { key: "users/ada" } },
      { type: "ready" },
    ]);
    expect((await fetch(`${environment.KVORUM_URL}/docs`)).status).toBe(200);

    const { revision } = JSON.parse(await kvorum("put a 1 --json"));
    const login = ["--nats-token-file", join(data, "nats/token")];
    const router = ["router", "--cluster", "dev", "--nats", `nats://127.0.0.1:${nats}`, ...login];
    const viaRouter = async (): Promise<boolean> => (await fetch(`http://127.0.0.1:${http + 1}/v1/kv/a`)).ok;
    const host = [
      "host",
      "--name",
      "h",
      "--nodes",
      "1",
      "--cluster",
      "own",
      "--bootstrap",
      "--replicas",
      "1",
    ];
    const own = ["--data", join(folder, "host"), "--http", `127.0.0.1:${http + 2}`, ...router.slice(3)];
    const viaHost = async (): Promise<boolean> => (await fetch(`http://127.0.0.1:${http + 2}/healthz`)).ok;
    await Promise.all([
      start([...host, ...own], viaHost).then((child) => child.stop()),
      start([...router, "--http", `127.0.0.1:${http + 1}`], viaRouter).then((child) => child.kill()),
      start(["watch", "a", "--initial"], (lines) => lines.includes("put\ta\t1")).then((child) =>
        child.kill(),
      ),
    ]);
    const lines = [
      "get a",
      "incr n",
      "touch a --ttl 1h",
      "del visits",
      "scan",
      "status",
      "compact",
      "scrub",
      "nodes",
      "shards",
      "keyspaces",
      "leases grant --ttl 1m",
      "snapshots create",
      "operations",
      "rebalance --dry-run",
      "config",
      "history a",
      `undo a --since ${revision} --dry-run`,
      "locate a",
      "why a",
      "version",
      "completion bash",
      "tokens",
      "audit",
      "top",
      "count --prefix a",
      "queues",
      "archives",
      "open",
      "nats-config --cluster prod a.example b.example c.example",
      "init a.example b.example c.example",
      "certs",
      "lock l -- true",
    ];
    // One at a time: this many processes at once would starve the test file that runs beside this one.
    for (const line of lines) await kvorum(line);
    await kvorum("batch", '{"ops":[{"get":{"key":"a"}}]}');
    await kvorum("txn", '{"then":[{"get":{"key":"a"}}]}');
    await kvorum("import", await kvorum("export"));
    await kvorum("backup backup");
    await kvorum("restore backup");
    const rebuilt = await runCommand(process.execPath, [main, "rebuild", "backup"], {
      folder: app,
      environment,
    });
    expect(rebuilt).toMatchObject({ code: 1, err: expect.stringContaining("so nothing was changed") });
    ran.add("rebuild");
    // Its exit code depends on the machine.
    const doctor = await runCommand(process.execPath, [main, "doctor"], { folder: app, environment });
    expect(doctor.out).toContain("nats-server");
    ran.add("doctor");
    expect(await kvorum("bench --seconds 1 --clients 2 --value-bytes 1")).toMatch(
      /^[1-9]\d* operations\/s\n/,
    );
    await kvorum("standby enter --yes");
    await kvorum("promote --yes");
    dev.signal("SIGTERM");
    await dev.exited;
    expect(await kvorum(`recover ${join("../data", "n1")} --survey`)).toContain("n1");
    expect(await kvorum(`salvage ${join("../data", "n1")} --keyspace default`)).toContain('"key":"a"');
    // The next test runs it. The package must at least have all its modules.
    await run(process.execPath, [join(installed, "dist/cli/commands/dev/demo.js")]);
    ran.add("demo");

    const help = await run(process.execPath, [main, "--help"]);
    const commands = [...help.matchAll(/^ {2}([a-z-]+) /gm)].map(([, name]) => name);
    expect([...ran].sort()).toEqual(commands.sort());
  });

  it("runs the demo", async () => {
    const demo = await run(process.execPath, [main, "demo"]);
    expect(demo).toMatch(/ 0 lost, 0 applied twice, 0 calls failed\nhistory .*: linearizable\n$/);
    printFigure(demo.trimEnd().split("\n").slice(-3).join("; "));
  });
});

describe("the client and the adapters", () => {
  const entries = ["kvorum", "kvorum-client"].flatMap((name) => [
    name,
    ...adapters.map((adapter) => `${name}/${adapter}`),
  ]);

  it("load as CommonJS with the same exports, and share KvorumError across forms and packages", async () => {
    const code = `(async () => {
      const assert = require("node:assert");
      for (const name of ${JSON.stringify(entries)}) {
        assert.deepEqual(Object.keys(require(name)).sort(), Object.keys(await import(name)).sort(), name);
      }
      const forms = [require("kvorum"), await import("kvorum"), require("kvorum-client"), await import("kvorum-client")];
      const errors = await Promise.all(forms.map(({ Kvorum }) => new Kvorum().put("a", NaN).catch((error) => error)));
      assert(errors.every((error) => forms.every(({ KvorumError }) => error instanceof KvorumError)));
      console.log(new Set(forms.map(({ KvorumError }) => KvorumError)).size);
    })()`;
    // Jest and older bundlers cannot require an ES module, as Node can.
    expect(await run(process.execPath, ["--no-experimental-require-module", "-e", code])).toBe("4\n");
  });

  it.each(["kvorum", "kvorum-client"])(
    "%s omits Node's code from a bundle for browsers, in both forms",
    async (name) => {
      const input = join(app, `${name}-page.js`);
      writeFileSync(
        input,
        `import { Kvorum } from "${name}"; globalThis.forms = [Kvorum, require("${name}").Kvorum];`,
      );
      const built = await build({
        configFile: false,
        logLevel: "error",
        build: { write: false, rolldownOptions: { input } },
      });
      const [chunk] = [built].flat().flatMap((one) => ("output" in one ? one.output : []));
      const files = chunk?.type === "chunk" ? chunk.moduleIds.map((id) => basename(id)) : [];
      expect(files.filter((file) => /^(platform|outside-writes|node-fetch)/.test(file)).sort()).toEqual([
        ...Array(2).fill("outside-writes-browser.js"),
        ...Array(2).fill("platform-browser.js"),
      ]);
    },
  );

  it("trace with the provider that an older API than the bundled one has registered, in both forms", async () => {
    const api = join("node_modules", tracingApi);
    const project = join(app, "traced");
    // A copy of the API accepts a registration only from the same minor version or a later one.
    cpSync(join(installed, api), join(project, api), { recursive: true });
    writeFileSync(join(project, api, "build/src/version.js"), 'exports.VERSION = "1.0.0";');
    const code = `const api = require("@opentelemetry/api");
      const sdk = require("@opentelemetry/sdk-trace-node");
      const { AsyncLocalStorageContextManager } = require("@opentelemetry/context-async-hooks");
      const exporter = new sdk.InMemorySpanExporter();
      const provider = new sdk.NodeTracerProvider({ spanProcessors: [new sdk.SimpleSpanProcessor(exporter)] });
      api.trace.setGlobalTracerProvider(provider);
      api.context.setGlobalContextManager(new AsyncLocalStorageContextManager());
      const { Kvorum } = require("kvorum");
      (async () => {
        const fetch = async () => new Response("1", { headers: { etag: "1" } });
        for (const { openTelemetry } of [require("kvorum/opentelemetry"), await import("kvorum/opentelemetry")])
          await new Kvorum({ tracer: openTelemetry(), fetch }).update("a", () => 2);
        for (const span of exporter.getFinishedSpans()) console.log(span.name, span.parentSpanContext !== undefined);
      })();`;
    expect(await run(process.execPath, ["-e", code], { folder: project })).toBe(
      "get default true\nput default true\nupdate default false\n".repeat(2),
    );
  });

  it("have types for CommonJS, which accept a client of another form or package", async () => {
    const project = join(app, "commonjs");
    mkdirSync(project);
    const imports = entries.map((name, i) => `export * as entry${i} from "${name}";`);
    const use = `import { Kvorum } from "kvorum"; import { KeyvKvorum } from "kvorum-client/keyv";
      new KeyvKvorum({ client: new Kvorum() });
      void import("kvorum").then((esm) => new KeyvKvorum({ client: new esm.Kvorum() }));
      import { startTestCluster } from "kvorum/testing";
      void startTestCluster().then((cluster) => new KeyvKvorum({ client: cluster.client() }));
      // @ts-expect-error: the types are not \`any\`
      void new Kvorum().admin.getShard("one");`;
    writeFileSync(join(project, "use.cts"), [...imports, use].join("\n"));
    const compilerOptions = {
      module: "node16",
      strict: true,
      noEmit: true,
      skipLibCheck: true,
      types: ["node"],
    };
    writeFileSync(join(project, "tsconfig.json"), JSON.stringify({ compilerOptions }));
    await run(process.execPath, [tsc, "-p", project]);
  });

  it.each(["kvorum", "kvorum-client"])(
    "%s has types for moduleResolution node, which ignores exports and imports",
    (name) => {
      const { exports, types, typesVersions } = manifestOf(name);
      const mapped = { ".": [types], ...(typesVersions?.["*"] as object) } as Record<string, unknown>;
      for (const path of [".", ...adapters]) {
        const target = exports?.[path === "." ? path : `./${path}`] as { require: { types: string } };
        expect(mapped[path], path).toEqual([target.require.types]);
      }
      const specifiers = filesOf(name)
        .filter((path) => path.startsWith("dist/cjs/"))
        .flatMap((path) => importsOf(readFileSync(join(app, "node_modules", name, path), "utf8")));
      expect(specifiers.filter((text) => text.startsWith("#"))).toEqual([]);
    },
  );

  it("are all of kvorum-client, which has no dependencies and follows kvorum's manifest", () => {
    const [whole, client] = [manifestOf("kvorum"), manifestOf("kvorum-client")];
    for (const field of ["version", "engines", "license"]) {
      expect(client[field], field).toEqual(whole[field]);
    }
    expect(client["peerDependencies"]).toEqual({ ...whole["peerDependencies"], [tracingApi]: "^1" });
    expect(client["peerDependenciesMeta"]).toEqual({
      ...whole["peerDependenciesMeta"],
      [tracingApi]: { optional: true },
    });
    const { "./testing": _, "./raft": __, ...shared } = whole["exports"] ?? {};
    expect([client["exports"], client["dependencies"]]).toEqual([shared, undefined]);
    expect(importedBy("kvorum-client")).toEqual([tracingApi, ...stores]);
    const code = filesOf("kvorum-client").filter((path) => path.endsWith(".js"));
    expect(code.filter((path) => !/^dist\/(cjs\/)?(client|adapters)\//.test(path))).toEqual([]);
  });
});

it("npm ci --omit=dev --engine-strict accepts this version of Node (ADR 21)", async () => {
  const checkout = join(folder, "engines");
  for (const name of ["package.json", "package-lock.json"]) cpSync(join(root, name), join(checkout, name));
  const flags = ["--omit=dev", "--engine-strict", "--dry-run", "--offline", "--ignore-scripts"];
  expect(await run("npm", ["ci", ...flags], { folder: checkout })).toMatch(/added \d+ packages/);
});

/** An install from a git URL runs the same `prepare` hook, but needs a registry. */
it("an install by path builds a checkout that was never built", async () => {
  const [checkout, user] = [join(folder, "checkout"), join(folder, "user")];
  const filter = (path: string): boolean =>
    path !== join(root, "data") && !/^(\..*|dist|node_modules)$/.test(basename(path));
  for (const name of readdirSync(root))
    cpSync(join(root, name), join(checkout, name), { recursive: true, filter });
  // A lock file that is older than the installed packages keeps the set-up from running `npm ci`.
  utimesSync(join(checkout, "package-lock.json"), 0, 0);
  symlinkSync(join(root, "node_modules"), join(checkout, "node_modules"));
  mkdirSync(user);
  writeFileSync(join(user, "package.json"), "{}");
  await run("npm", ["install", "--offline", "--no-audit", checkout], { folder: user });
  const code = 'import("kvorum").then(({ Kvorum }) => console.log(Kvorum.name))';
  expect(await run(process.execPath, ["-e", code], { folder: user })).toBe("Kvorum\n");
  expect(await run(join(user, "node_modules/.bin/kvorum"), ["version"])).toMatch(/^kvorum \d/);
});
