// @module-tag slow
import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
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
import { linksOf } from "../support/markdown.ts";
import { importsOf } from "../support/source.ts";
import { until } from "../support/wait.ts";
import { describePrograms } from "./package-programs.ts";

/** Inside the repository, so that the adapters' peers and Node's types resolve from its node_modules. */
const folder = join(root, ".cache/test/package");
/** A copy of the built repository, whose manifests the hooks of `npm pack` may change. */
const checkout = join(folder, "checkout");
const app = join(folder, "app");
const installed = join(app, "node_modules/kvorum");
const main = join(installed, "dist/node/main.js");
const tsc = join(root, "node_modules/typescript/bin/tsc");
const stores = ["express-rate-limit", "express-session", "keyv", "unstorage"];
const adapters = [...stores, "opentelemetry"];
/** An optional peer of `kvorum-client`, and a dependency of `kvorum` (ADR 81). */
const tracingApi = "@opentelemetry/api";
/** The packages of RocksDB's libraries, with their version. */
const libraries = Object.entries(manifestIn(root)["optionalDependencies"] ?? {});
/** The dependency that the project overrides. */
const overridden = "node_modules/prom-client";

/**
 * @returns its stdout
 * @throws Error with its output if it fails
 */
async function run(program: string, args: readonly string[], options = {}): Promise<string> {
  const { code, out, err } = await runCommand(program, args, { folder: app, ...options });
  if (code !== 0) throw new Error(`${program} ${args.join(" ")} exited with ${code}: ${err}${out}`);
  return out;
}

type Manifest = Record<string, Record<string, unknown> | undefined>;

function manifestIn(packageFolder: string): Manifest {
  return JSON.parse(readFileSync(join(packageFolder, "package.json"), "utf8"));
}

const manifestOf = (name: string): Manifest => manifestIn(join(app, "node_modules", name));

interface Sbom {
  readonly components: readonly {
    readonly name: string;
    readonly purl: string;
    readonly externalReferences: readonly { readonly url: string }[];
  }[];
}

/** The package's own modules and declarations, without the bundles and the manual's recipes. */
function filesOf(name: string): readonly string[] {
  const paths = readdirSync(join(app, "node_modules", name), { recursive: true, encoding: "utf8" });
  const others = /^(node_modules\/|docs\/examples\/recipes\/|dist\/cjs\/sim\/kit\/mod\.js)/;
  return paths.filter((path) => /\.[jt]s$/.test(path) && !others.test(path));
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

/** Where the tarball has the library of a package. */
const libraryFileOf = (name: string, version: unknown): string =>
  `dist/storage/rocks/${basename(name).replace("-js-", `-js-${version}-`)}.node`;

async function copyCheckout(): Promise<void> {
  const names = readdirSync(root).filter((name) => !/^(\..*|data|node_modules)$/.test(name));
  mkdirSync(checkout);
  // With the same modification times, the build is current.
  await run("cp", ["-Rp", ...names, checkout], { folder: root });
  symlinkSync(join(root, "node_modules"), join(checkout, "node_modules"));
  // A pack would otherwise download RocksDB's libraries, and take seconds to compress each.
  for (const [name, version] of libraries) writeFileSync(join(checkout, libraryFileOf(name, version)), "");
}

/** @returns a tarball of prom-client that adds a line to the page of metrics */
async function patchedPackage(): Promise<string> {
  const copy = join(folder, "package");
  cpSync(join(root, overridden), copy, { recursive: true });
  const patch = `module.exports = class extends module.exports {
    async metrics() { return (await super.metrics()) + "# overridden\\n"; }
  };`;
  appendFileSync(join(copy, "lib/registry.js"), patch);
  await run("tar", ["-czf", "patched.tgz", "package"], { folder });
  return join(folder, "patched.tgz");
}

/** Copies the repository's runtime packages into the project, so that npm needs no registry. */
async function copyDependencies(): Promise<void> {
  const lock: { packages: Record<string, { dev?: true; optional?: true }> } = JSON.parse(
    readFileSync(join(root, "package-lock.json"), "utf8"),
  );
  const paths = Object.entries(lock.packages).flatMap(([path, { dev, optional }]) =>
    dev || optional || path.lastIndexOf("node_modules/") !== 0 || path === overridden ? [] : [path],
  );
  await run("sh", ["-c", `tar -cf - -C "$0" "$@" | tar -xf -`, root, ...paths]);
}

async function packAndInstall(): Promise<void> {
  const overrides = { [basename(overridden)]: `file:${await patchedPackage()}` };
  const manifest = { name: "app", version: "1.0.0", type: "module", overrides };
  writeFileSync(join(app, "package.json"), JSON.stringify(manifest));
  await run("npm", ["pack", checkout, join(checkout, "packages/client")]);
  const tarballs = readdirSync(app).filter((name) => name.endsWith(".tgz"));
  // npm would look the peers up in the registry, although they are installed.
  await run("npm", ["install", "--offline", "--legacy-peer-deps", "--omit=optional", ...tarballs]);
  for (const [name, version] of libraries) {
    const library = join(root, "node_modules", name, "rocksdb-js.node");
    if (existsSync(library)) cpSync(library, join(installed, libraryFileOf(name, version)));
  }
}

beforeAll(async () => {
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(app, { recursive: true });
  await copyCheckout();
  await copyDependencies();
  await packAndInstall();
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

  it.each([
    { module: "nodenext", moduleResolution: "nodenext" },
    { module: "esnext", moduleResolution: "bundler" },
  ])("has complete types for each export under $moduleResolution", async (options) => {
    const project = join(app, options.moduleResolution);
    const all = ["kvorum", "kvorum-client"].flatMap((name) =>
      Object.keys(manifestOf(name)["exports"] ?? {}).map((path) => join(name, path)),
    );
    // The types of unstorage itself compile only with `skipLibCheck`.
    const names = all.filter((name) => !name.endsWith("/unstorage"));
    const use = `import { startTestCluster } from "kvorum/testing";
      // @ts-expect-error: the client of a test cluster is not \`any\`
      void (await startTestCluster()).client().admin.getShard("one");`;
    mkdirSync(project);
    const imports = names.map((name, i) => `export * as entry${i} from "${name}";`);
    writeFileSync(join(project, "use.ts"), [...imports, use].join("\n"));
    const compilerOptions = { ...options, strict: true, noEmit: true, skipLibCheck: false, types: ["node"] };
    writeFileSync(join(project, "tsconfig.json"), JSON.stringify({ compilerOptions }));
    await run(process.execPath, [tsc, "-p", project]);
  });

  it("holds no test support but kvorum/testing", () => {
    const support =
      /fixture|harness|\brig\b|fuzz(?!y)|mutants|conformance|\.test\.|^dist\/test\/|\/testing\//;
    // `kvorum/testing` runs on the simulated disk and network.
    const simulated =
      /^dist\/(storage|transport)\/testing\/(mod|memory-\w+|cold-engine|by-write|sim-network)\.js$/;
    expect(filesOf("kvorum").filter((path) => support.test(path) && !simulated.test(path))).toEqual([]);
    expect(filesOf("kvorum")).toContain("dist/sim/kit/mod.js");
  });

  it.each([
    ["kvorum", ["README.md", "docs/guides/client.md", "docs/reference/client.md"]],
    ["kvorum-client", ["README.md"]],
  ])("%s holds every file that one of its pages links to", (name, expected) => {
    const unpacked = join(app, "node_modules", name);
    const pages = readdirSync(unpacked, { recursive: true, encoding: "utf8" }).filter(
      (path) => path.endsWith(".md") && !path.startsWith("node_modules/"),
    );
    expect(pages).toEqual(expect.arrayContaining(expected));
    const dead = pages.flatMap((page) =>
      linksOf(unpacked, page)
        .filter(({ path }) => path.startsWith("../") || !existsSync(join(unpacked, path)))
        .map(({ path }) => `${page}: ${path}`),
    );
    expect(dead).toEqual([]);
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
    // /docs serves RapiDoc as a file. The store for Keyv imports nothing, because the types of
    // Keyv 5 and 6 differ.
    const used = ["rapidoc", "keyv", ...importedBy("kvorum")];
    expect(Object.keys({ ...dependencies, ...peerDependencies }).sort()).toEqual(used.sort());
  });

  it.each(["node/server/bundle.cjs", "cjs/sim/kit/mod.js"])("loads its dependencies into %s", (path) => {
    const bundle = readFileSync(join(installed, "dist", path), "utf8");
    const names = ["fastify", "ajv", "@nats-io/transport-node", "@msgpack/msgpack"];
    expect(names.filter((name) => !bundle.includes(`require("${name}")`))).toEqual([]);
  });

  it("shows its dependencies to npm sbom", async () => {
    const { components }: Sbom = JSON.parse(
      await run("npm", ["sbom", "--sbom-format=cyclonedx", "--omit=optional"]),
    );
    const dependencies = Object.keys(manifestOf("kvorum")["dependencies"] ?? {});
    expect(components.map(({ name }) => name)).toEqual(expect.arrayContaining([...dependencies, "avvio"]));
  });

  it("lists the third-party code that it contains in an SBOM, and has the licence of each part", () => {
    const read = (path: string): string => readFileSync(join(installed, path), "utf8");
    const { components }: Sbom = JSON.parse(read("dist/sbom.cdx.json"));
    const binaries = readdirSync(join(installed, "dist/storage/rocks")).flatMap((file) => {
      const [, version, platform] = /^rocksdb-js-([\d.]+)-(.+)\.node$/.exec(file) ?? [];
      return version === undefined ? [] : [`pkg:npm/%40harperfast/rocksdb-js-${platform}@${version}`];
    });
    expect(binaries).toHaveLength(4);
    const inPage = ["preact", "uplot"].map(
      (name) => `pkg:npm/${name}@${manifestIn(root)["devDependencies"]?.[name]}`,
    );
    const linked = ["rocksdb", "snappy", "zstd"].map((name) =>
      expect.stringMatching(`^pkg:github/\\w+/${name}`),
    );
    expect(components.map(({ purl }) => purl)).toEqual(
      expect.arrayContaining([...binaries, ...inPage, ...linked]),
    );
    for (const { name, externalReferences } of components)
      expect(read(externalReferences[0]?.url ?? "")).toContain(
        `\n## ${name.replace(/^@harperfast\/(rocksdb-js).*/, "$1")}`,
      );
  });

  it.each([
    ["kvorum", "."],
    ["kvorum-client", "packages/client"],
  ])("%s has no prepare hook, which its checkout keeps", (name, path) => {
    expect(Object.keys(manifestOf(name)["scripts"] ?? {})).not.toContain("prepare");
    expect(manifestIn(join(checkout, path))).toEqual(manifestIn(join(root, path)));
  });

  it("has hooks that succeed without the build scripts, as npm pack in the unpacked tarball needs", async () => {
    // A script of the user's project must not be mistaken for ours.
    mkdirSync(join(app, "scripts"));
    writeFileSync(join(app, "scripts/setup.mjs"), "process.exit(1);");
    for (const name of ["kvorum", "kvorum-client"]) {
      const { prepack, postpack } = manifestOf(name)["scripts"] ?? {};
      const options = { folder: join(app, "node_modules", name) };
      expect(await run("sh", ["-c", `${prepack} && ${postpack}`], options)).toBe("");
    }
  });

  it("loads each export", async () => {
    const names = Object.keys(manifestOf("kvorum")["exports"] ?? {}).map((path) => join("kvorum", path));
    const code = `for (const name of ${JSON.stringify(names)}) console.log(Object.keys(await import(name)).length > 0)`;
    expect(await run(process.execPath, ["--input-type=module", "-e", code])).toBe(
      "true\n".repeat(names.length),
    );
  });

  it("runs every command and what the README shows, on a server that an override has patched", async () => {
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
    expect(await (await fetch(`${environment.KVORUM_URL}/metrics`)).text()).toMatch(/^# overridden$/m);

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
    "R67: the two forms of %s see each other's transactions",
    async (name) => {
      const code = `(async () => {
      const forms = [require("${name}"), await import("${name}")];
      const fetch = async () => Response.json({ revision: 1 });
      for (const [own, other] of [forms, forms.toReversed()]) {
        const [kv, second] = [new own.Kvorum({ fetch }), new other.Kvorum({ fetch })];
        console.log(await kv.transaction(() => second.put("a", 1)).catch((error) => error.code));
        await kv.transaction(() => other.outsideTransaction(() => kv.put("a", 1)));
      }
    })()`;
      expect(await run(process.execPath, ["-e", code])).toBe("bad_parameter\nbad_parameter\n");
    },
  );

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
      expect(files.filter((file) => /^(platform|outside-writes|node[.-]|agents)/.test(file)).sort()).toEqual([
        ...Array(2).fill("outside-writes-browser.js"),
        ...Array(2).fill("platform-browser.js"),
      ]);
    },
  );

  it.each(["kvorum", "kvorum-client"])(
    "%s sends through node:http only under the condition node",
    async (name) => {
      // The transport over `fetch` rejects the option.
      const code = `for (const { Kvorum } of [require("${name}"), await import("${name}")])
      try { console.log(new Kvorum({ tls: {} }) && "node:http"); } catch { console.log("fetch"); }`;
      const transports = (...flags: string[]): Promise<string> =>
        run(process.execPath, [...flags, "-e", `(async () => { ${code} })()`]);
      expect([await transports(), await transports("-C", "workerd")]).toEqual([
        "node:http\n".repeat(2),
        "fetch\n".repeat(2),
      ]);
    },
  );

  it("trace with the provider that an older API than their own has registered, in both forms", async () => {
    // A copy of the API accepts a registration only from the same minor version or a later one.
    const code = `const api = require("@opentelemetry/api");
      const sdk = require("@opentelemetry/sdk-trace");
      const { AsyncLocalStorageContextManager } = require("@opentelemetry/context-async-hooks");
      const exporter = new sdk.InMemorySpanExporter();
      const provider = new sdk.TracerProvider({ spanProcessors: [new sdk.SimpleSpanProcessor({ exporter })] });
      api.trace.setGlobalTracerProvider(provider);
      api.context.setGlobalContextManager(new AsyncLocalStorageContextManager());
      const registry = Symbol.for("opentelemetry.js.api.1");
      globalThis[registry] = { ...globalThis[registry], version: "1.0.0" };
      const { Kvorum } = require("kvorum");
      (async () => {
        const fetch = async () => new Response("1", { headers: { etag: "1" } });
        for (const { openTelemetry } of [require("kvorum/opentelemetry"), await import("kvorum/opentelemetry")])
          await new Kvorum({ tracer: openTelemetry(), fetch }).update("a", () => 2);
        for (const span of exporter.getFinishedSpans()) console.log(span.name, span.parentSpanContext !== undefined);
      })();`;
    expect(await run(process.execPath, ["-e", code], { folder: app })).toBe(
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
        .filter((path) => path.startsWith("dist/cjs/") && !/\/adapters\/.*\.js$/.test(path))
        .flatMap((path) => importsOf(readFileSync(join(app, "node_modules", name, path), "utf8")));
      expect(specifiers.filter((text) => text.startsWith("#"))).toEqual([]);
    },
  );

  it("are all of kvorum-client, which has no dependency and follows kvorum's manifest", () => {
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
    expect(client["exports"]).toEqual(shared);
    expect(client["dependencies"]).toBeUndefined();
    expect([...importedBy("kvorum-client"), "keyv"].sort()).toEqual([tracingApi, ...stores].sort());
    const code = filesOf("kvorum-client").filter((path) => path.endsWith(".js"));
    expect(code.filter((path) => !/^dist\/(cjs\/)?(client|adapters)\//.test(path))).toEqual([]);
  });
});

describe("the client in a program", () => describePrograms(app, main));

it("npm ci --omit=dev --engine-strict accepts this version of Node", async () => {
  const project = join(folder, "engines");
  for (const name of ["package.json", "package-lock.json"]) cpSync(join(root, name), join(project, name));
  const flags = ["--omit=dev", "--engine-strict", "--dry-run", "--offline", "--ignore-scripts"];
  expect(await run("npm", ["ci", ...flags], { folder: project })).toMatch(/added \d+ packages/);
});

/** `npm run verify` installs a checkout that was never built, by path and from a git URL. */
it("an install by path completes the build of a checkout", async () => {
  const user = join(folder, "user");
  const lastOutput = join(checkout, "dist/sbom.cdx.json");
  rmSync(lastOutput);
  mkdirSync(user);
  writeFileSync(join(user, "package.json"), "{}");
  await run("npm", ["install", "--offline", "--no-audit", checkout], { folder: user });
  expect(existsSync(lastOutput)).toBe(true);
  const code = 'import("kvorum").then(({ Kvorum }) => console.log(Kvorum.name))';
  expect(await run(process.execPath, ["-e", code], { folder: user })).toBe("Kvorum\n");
  expect(await run(join(user, "node_modules/.bin/kvorum"), ["version"])).toMatch(/^kvorum \d/);
});
