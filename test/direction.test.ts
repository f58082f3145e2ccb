import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, it } from "vitest";
import { cyclesOf } from "./support/cycles.ts";
import { importsOf, withoutLiterals } from "./support/source.ts";

const root = fileURLToPath(new URL("..", import.meta.url));

interface Module {
  /** The modules that it may import, besides `runtime` and `proto`. */
  readonly imports: readonly string[];
  /** The npm packages that it may import. */
  readonly packages?: readonly string[];
}

const adapters = ["storage", "transport"];
const raft = ["raft/core", "raft/host"];
const served = ["shard", "placement", "router/routing", "router/http", "router/compat"];
const product = [...raft, ...adapters, ...served];

/** Enforces the table of modules in the architecture overview. */
const modules: Readonly<Record<string, Module>> = {
  runtime: { imports: [], packages: ["@exodus/bytes"] },
  proto: { imports: [], packages: ["@msgpack/msgpack"] },
  legacy: { imports: [] },
  "raft/core": { imports: [], packages: ["@msgpack/msgpack"] },
  "raft/host": { imports: ["raft/core", ...adapters] },
  storage: { imports: [] },
  transport: { imports: [], packages: ["@nats-io/transport-node"] },
  shard: { imports: [...raft, ...adapters] },
  placement: { imports: [...raft, ...adapters] },
  "router/routing": { imports: ["transport"] },
  "router/http": {
    imports: ["router/routing", "transport"],
    packages: ["ajv", "fastify", "negotiator", "prom-client", "@msgpack/msgpack"],
  },
  "router/compat": {
    imports: ["router/routing", "router/http", "transport"],
    packages: ["fastify", "lua-redis-wasm"],
  },
  client: { imports: [] },
  adapters: {
    imports: ["client"],
    packages: [
      "@opentelemetry/api",
      "express",
      "express-rate-limit",
      "express-session",
      "keyv",
      "keyv-5",
      "kvorum",
      "unstorage",
    ],
  },
  node: { imports: [...product, "client"], packages: ["fastify", "prom-client"] },
  backup: {
    imports: [],
    packages: ["minio", "age-encryption", "@aws-sdk/credential-provider-node", "prom-client"],
  },
  cli: {
    imports: [...adapters, "client", "node", "backup"],
    packages: [
      "pino",
      "@exodus/bytes",
      "@peculiar/x509",
      "reflect-metadata",
      "csv-parse",
      "@streamparser/json",
      "ioredis",
    ],
  },
  sim: {
    imports: [...product, "client", "node", "backup"],
    packages: ["light-my-request", "lua-redis-wasm"],
  },
  web: { imports: ["client"], packages: ["diff", "preact", "uplot", "vite"] },
  bench: {
    imports: [...product, "client", "node", "sim", "test"],
    packages: ["commander", "@msgpack/msgpack", "etcd3", "ioredis", "mongodb", "age-encryption"],
  },
  test: {
    imports: [...product, "client", "node", "backup", "sim"],
    packages: [
      "@opentelemetry/api",
      "@opentelemetry/context-async-hooks",
      "@opentelemetry/core",
      "@opentelemetry/sdk-trace",
      "ajv",
      "connect-redis",
      "consul",
      "esbuild",
      "ioredis",
      "kvorum",
      "lua-redis-wasm",
      "minio",
      "playwright-core",
      "redis",
      "yaml",
    ],
  },
};

/** Every module may import these two. They import no other module. */
const open = ["runtime", "proto"];
/** The only files of the product that import `#legacy`, so that a reader finds every use of an old format. */
const legacyCallers = [
  "placement/state/apply/boundaries.ts",
  "placement/state/apply/jobs.ts",
  "placement/state/apply/nodes.ts",
  "placement/state/apply/scrubs.ts",
  "placement/state/apply/shards.ts",
  "placement/state/apply/tiers.ts",
  "placement/state/first-replica.ts",
  "backup/archive/lost-marker.ts",
  "backup/restore/saved-keyspace.ts",
  "raft/host/log/rows.ts",
  "shard/dedup/sessions/sessions.ts",
  "node/identity/identity.ts",
  "shard/apply/command-table.ts",
  "shard/apply/entry.ts",
];
/** These may import `#client/shared`, although they may not import the client. */
const sharingWithClient = ["transport", "placement", "router/routing", "router/http", "backup"];
const testPackages = ["vitest", "fast-check", "vite", "zod", "valibot", "croner"];

/** Files next to the sources that run only in tests. */
const testing = /(\.test|conformance|\/crash-[a-z]+)\.ts$|\/conformance\//;

/** The files that may use real time, randomness, the process, the network and the disk (R37). */
const real: readonly RegExp[] = [
  /^runtime\/(clock|random)\.ts$/,
  /^cli\//,
  /^backup\/(stores\/(directory-store|s3-store|credential-chain|real-files)|encryption\/age|archiver\/metrics-server)\.ts$/,
  /^node\/(server\/|config\/version\.ts$)/,
  /^node\/(packets\/main|testing\/(settle|tenants))\.ts$/,
  /^router\/http\//,
  /^router\/compat\/redis\/(server|connection|scripts\/thread(-main)?)\.ts$/,
  /^transport\/(nats\/|testing\/ports\.ts$)/,
  /^storage\/rocks\/(rocks[^/]*|reader-[^/]*|sequence-file|shared-database|thread-main)\.ts$/,
  /^storage\/(disk\/|assembly\/data-directory\.ts$)/,
  /^storage\/(assembly\/salvage|offline\/(journal-rows|locks|read-file|shadow)|testing\/stopped-files)\.ts$/,
  /^storage\/(journal\/node-files|testing\/flip-bit)\.ts$/,
  /^adapters\/(unstorage(-watch)?|express-session|opentelemetry)\.ts$/,
  /^client\/(base\/sharing|requests\/transport\/(defaults|environment|agents|node-http|real-time|watch-channel|platform)|testing\/fixture)\.ts$/,
  /^sim\/(main|cli)[^/]*\.ts$/,
  /^sim\/(kit\/real-world|focused\/lua-code)\.ts$/,
  /^(web|test|bench)\//,
  testing,
];

const realIo = new RegExp(
  [
    // `Date` is harmless with an argument and as a type.
    /(?<![.\w$#]|: | as )Date\b(?!\s*\??:| \| |\((?!\))|\.(?:parse|UTC)\()/,
    /(?<![.\w$#])(?:performance|setTimeout|setInterval|setImmediate|queueMicrotask)\b(?!\s*\??:)/,
    /(?<![.\w$#])(?:globalThis|crypto|fetch|WebSocket|Intl|require)\b(?!\s*\??:)/,
    // A local variable may be named `process`, so Node's is recognized by its members.
    /(?<![.\w$#])process(?:\s*\[|\.(?:env|argv|exit|exitCode|on|once|off|emit|nextTick|hrtime|pid|kill|cwd|std\w+|memoryUsage|cpuUsage|resourceUsage|uptime|platform|arch|versions?|exec\w+|umask|get\w+|abort|title|report|emitWarning)\b)/,
    /=\s*process\s*;/,
    /\bMath\.(?:random|sin|cos|tan|exp|log|log2|log10|pow|cbrt)\b/,
    /\b(?:AbortSignal\.timeout|randomUUID|nextTick)\b/,
  ]
    .map(({ source }) => source)
    .join("|"),
  "g",
);

/** The Node modules that only compute. The others reach a clock, a disk, the network or a thread. */
const computingModules = ["node:assert", "node:buffer", "node:events", "node:util", "node:zlib"];

const files = listSources();
const imports = new Map(files.map((file) => [file, importsOf(read(file))]));
const importsIn = (file: string): readonly string[] => imports.get(file) ?? importsOf(read(file));

describe("the direction of imports", () => {
  it("finds the sources", () => {
    expect(files.length).toBeGreaterThan(60);
    for (const module of [
      "raft/core",
      "raft/host",
      "shard",
      "placement",
      "router/routing",
      "router/http",
      "node",
    ]) {
      expect(files.filter((file) => moduleOf(file) === module).length, module).toBeGreaterThan(1);
    }
  });

  it("every source file belongs to a module", () => {
    expect(files.filter((file) => modules[moduleOf(file)] === undefined)).toEqual([]);
  });

  it("each module imports only what the table allows", () => {
    expect(files.flatMap((file) => importsIn(file).flatMap((name) => importViolations(file, name)))).toEqual(
      [],
    );
  });

  it("each listed caller of #legacy imports it", () => {
    expect(legacyCallers.filter((file) => !importsIn(file).includes("#legacy"))).toEqual([]);
  });

  it("there are no import cycles, including those through types", () => {
    const cycles = cyclesOf(new Map(files.map((file) => [file, relativeImportsOf(file)])));
    expect(cycles).toEqual([]);
  });

  it.each(["client", "raft/host", "shard", "placement", "storage", "backup"])(
    "folders of %s import only from those below them in its README",
    (module) => {
      const rows = read(`${module}/README.md`).matchAll(/^\| \**`([a-z/-]+)\/`/gm);
      const order = [...rows].map(([, folder]) => `${module}/${folder}`);
      // A subfolder that has no row of its own counts as part of its parent.
      const rank = (file: string): number =>
        order.indexOf(order.includes(dirname(file)) ? dirname(file) : dirname(dirname(file)));
      const isInFolder = (file: string): boolean => dirname(file).startsWith(`${module}/`);
      const sources = files.filter(
        (file) => isInFolder(file) && !testing.test(file) && !file.includes("/testing/"),
      );
      expect(sources.filter((file) => rank(file) < 0)).toEqual([]);
      const upwards = sources.flatMap((file) =>
        relativeImportsOf(file)
          .filter((other) => isInFolder(other) && rank(other) < rank(file))
          .map((other) => `${file} imports ${other}`),
      );
      expect(upwards).toEqual([]);
    },
  );

  it("the layers of router/routing import only from those below them", () => {
    const layers = ["core", "data", "services", "access"].map((layer) => `router/routing/${layer}/`);
    // The files at the top assemble all layers.
    const rank = (file: string): number => {
      const at = layers.findIndex((layer) => file.startsWith(layer));
      return at < 0 ? layers.length : at;
    };
    const sources = files.filter((file) => rank(file) < layers.length && !testing.test(file));
    expect(new Set(sources.map(rank)).size).toBe(layers.length);
    const upwards = sources.flatMap((file) =>
      relativeImportsOf(file)
        .filter((other) => rank(other) > rank(file))
        .map((other) => `${file} imports ${other}`),
    );
    expect(upwards).toEqual([]);
  });

  it("the router imports none of the services that are built on it", () => {
    const imported = relativeImportsOf("router/routing/router.ts");
    expect(imported).toContain("router/routing/data/scan/scan.ts");
    expect(imported.filter((file) => /^router\/routing\/(services|access)/.test(file))).toEqual([]);
  });

  it("the supervisor and the folder of kvorum init import no command", () => {
    const others = files.filter(
      (file) => /^cli\/(deployment|machine|supervisor)\//.test(file) && !testing.test(file),
    );
    expect(others.length).toBeGreaterThan(10);
    expect(others.flatMap(relativeImportsOf).filter((file) => file.startsWith("cli/commands/"))).toEqual([]);
  });

  it("the cycle check finds cycles", () => {
    const graph = { a: ["b"], b: ["c", "d"], c: ["a"], d: ["e"], e: [], f: ["f", "a"] };
    expect(cyclesOf(new Map(Object.entries(graph)))).toEqual([["a", "b", "c"], ["f"]]);
  });

  it("each import alias of package.json names a source file and its build", () => {
    const names: Record<string, { source: string; default: string; node?: string }> = JSON.parse(
      read("package.json"),
    ).imports;
    for (const [name, { source, default: code, node: built = code }] of Object.entries(names)) {
      expect(built, name).toBe(source.replace("./", "./dist/").replace(/\.ts$/, ".js"));
      expect(existsSync(join(root, source)), source).toBe(true);
    }
  });
});

it("every export of the package is built from a source file, with its types", () => {
  const { exports }: { exports: Record<string, { types: string; default: string }> } = JSON.parse(
    read("package.json"),
  );
  for (const [name, { types, default: built }] of Object.entries(exports)) {
    expect(types, name).toBe(built.replace(/\.js$/, ".d.ts"));
    const source = built.replace("./dist/", "").replace(/\.js$/, ".ts");
    expect(existsSync(join(root, source)), source).toBe(true);
  }
});

describe("time, randomness and I/O (R37)", () => {
  const pure = files.filter((file) => !real.some((pattern) => pattern.test(file)));

  it("are injected everywhere except in their real implementations", () => {
    const found = pure.flatMap((file) =>
      [...withoutLiterals(read(file)).matchAll(realIo)].map((match) => `${file}: ${match[0]}`),
    );
    expect(found).toEqual([]);
  });

  it("are not reached through Node's modules either", () => {
    const found = pure.flatMap((file) =>
      importsIn(file)
        .filter((name) => name.startsWith("node:") && !computingModules.includes(name))
        .filter(
          (name) =>
            name !== "node:crypto" ||
            !/import \{ (hash|createHash(, type Hash)?) \} from "node:crypto"/.test(read(file)),
        )
        .filter((name) => name !== "node:path" || !read(file).includes('import { join } from "node:path"'))
        .map((name) => `${file}: ${name}`),
    );
    expect(found).toEqual([]);
  });

  it("the check finds them in a real implementation", () => {
    expect(withoutLiterals(read("runtime/clock.ts")).match(realIo)?.length).toBeGreaterThan(3);
  });
});

// A flag affects the whole process, so each needs a measured gain (ADR 61).
it("only the listed files of the product change V8's flags", () => {
  const sources = files.filter((file) => !testing.test(file) && !/^(test|bench)\/|\/testing\//.test(file));
  expect(sources.filter((file) => read(file).includes("setFlagsFromString")).toSorted()).toEqual([
    "cli/machine/compiler.ts",
    "cli/machine/heap.ts",
  ]);
});

it("R11: the product declares its version gates in one table", () => {
  const sources = files.filter((file) => !testing.test(file) && !file.startsWith("test/"));
  expect(sources.filter((file) => /\bconst \w+Since = \d/.test(read(file)))).toEqual([]);
});

it("the lock file names no host", () => {
  expect(read("package-lock.json")).not.toMatch(/"resolved"|https?:\/\/[^"]*(registry|npmjs)/);
});

function importViolations(file: string, name: string): string[] {
  const from = moduleOf(file);
  const module = modules[from];
  if (module === undefined) return [];
  if (name.startsWith(".")) {
    const target = join(file, "..", name);
    return moduleOf(target) === from
      ? []
      : [`${file}: ${name} leaves the module: import #${moduleOf(target)}`];
  }
  const inTests = testing.test(file) || from === "test";
  // The client ships alone, so it holds the framing and the backoff that these modules share with it.
  if (name === "#client/shared" && (sharingWithClient.includes(from) || inTests)) return [];
  // Leaves that commands and the dashboard load without the rest of their module.
  if (/^#proto\/(findings|times|responses)$/.test(name) && ["cli", "backup", "sim", "web"].includes(from))
    return [];
  if (name === "#legacy" && from !== "legacy")
    return inTests || legacyCallers.includes(file) ? [] : [`${file} is not a listed caller of #legacy`];
  if (name.startsWith("#")) {
    // Tests may use the fixtures of other modules.
    const entry = inTests ? name.slice(1).replace(/\/fixture$/, "") : name.slice(1);
    // `kvorum demo` is shipped, and takes only the checker of histories from the simulator.
    const target = entry
      .replace(/^(node|client|test|runtime)\/[\w-]+$/, "$1")
      .replace(/^sim\/checker$/, "sim")
      .replace(/\/testing(\/.+)?$/, "");
    if (modules[target] === undefined) return [`${file}: ${name} is not the entry point of a module`];
    if (target === from) return [`${file}: ${name} is its own module: import relatively`];
    return open.includes(target) || module.imports.includes(target)
      ? []
      : [`${file}: ${from} must not import ${target}`];
  }
  if (name.startsWith("node:")) return [];
  const allowed = [...(module.packages ?? []), ...(inTests ? testPackages : [])];
  return allowed.includes(packageOf(name)) ? [] : [`${file}: ${from} must not use the package ${name}`];
}

function relativeImportsOf(file: string): string[] {
  return importsIn(file)
    .filter((name) => name.startsWith("."))
    .map((name) => join(file, "..", name));
}

/** raft/ and router/ contain several modules. Every other top-level folder is one. */
function moduleOf(file: string): string {
  const [first = "", second = ""] = file.split("/");
  return first === "raft" || first === "router" ? `${first}/${second}` : first;
}

function packageOf(name: string): string {
  return name
    .split("/")
    .slice(0, name.startsWith("@") ? 2 : 1)
    .join("/");
}

function read(file: string): string {
  return readFileSync(join(root, file), "utf8");
}

function listSources(): string[] {
  const tops = new Set(Object.keys(modules).map((module) => module.split("/")[0] ?? module));
  return [...tops]
    .filter((top) => existsSync(join(root, top)))
    .flatMap((top) =>
      readdirSync(join(root, top), { recursive: true, encoding: "utf8" }).map((path) => `${top}/${path}`),
    )
    .filter((path) => /\.tsx?$/.test(path) && !path.endsWith(".d.ts") && !path.includes("node_modules/"));
}
