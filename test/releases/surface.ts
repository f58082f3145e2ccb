/**
 * The names that programs and scripts depend on, collected from a built checkout and a running node of
 * it. @module
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { type HttpClient, textOf } from "../support/client/http.ts";
import { type Add, addOpenApi } from "./openapi-surface.ts";

/** @returns sorted lines of the form `SUBJECT: NAME NAME …` */
export async function surfaceOf(checkout: string, client: HttpClient): Promise<string> {
  const subjects = new Map<string, Set<string>>();
  const add: Add = (subject, names) => {
    for (const name of names) subjects.set(subject, (subjects.get(subject) ?? new Set<string>()).add(name));
  };
  await addServer(client, add);
  await addCodes(checkout, add);
  await addCommands(checkout, add);
  await addPackage(checkout, add);
  return [...subjects]
    .map(([subject, names]) => `${subject}: ${[...names].sort().join(" ")}\n`)
    .sort()
    .join("");
}

/**
 * @returns each name that `recorded` has and `current` lacks, as `SUBJECT: NAME`. Lines that start with `#`
 *   are comments.
 */
export function missingFrom(current: string, recorded: string): string[] {
  const present = new Set(entriesOf(current));
  return entriesOf(recorded).filter((entry) => !present.has(entry));
}

function entriesOf(surface: string): string[] {
  return [...surface.matchAll(/^([^#\n].*?): (.*)$/gm)].flatMap(([, subject, names = ""]) =>
    names.split(" ").map((name) => `${subject}: ${name}`),
  );
}

async function addServer(client: HttpClient, add: Add): Promise<void> {
  const document = await client.json<{ paths: object }>("/openapi.json");
  addOpenApi(document, add);
  add("setting", Object.keys(await client.json<object>("/v1/admin/config")));
  // A `resource` label appears after the first request for that resource. OPTIONS changes nothing.
  for (const path of Object.keys(document.paths)) await client.call("OPTIONS", path.replace(/\{\w+\}/g, "1"));
  const metrics = textOf(await client.call("GET", "/metrics"));
  for (const [, name = "", labels = ""] of metrics.matchAll(/^(\w+)(?:\{(.*)\})? /gm)) {
    add("metric", [name]);
    for (const [, label = "", value = ""] of labels.matchAll(/(\w+)="([^"]*)"/g)) {
      add(`metric ${name} label`, [label]);
      if (label === "resource") add("metric label resource", [value]);
    }
  }
}

async function addCodes(checkout: string, add: Add): Promise<void> {
  type Errors = { errorCodes: Record<string, { status: number }> };
  const { errorCodes } = await load<Errors>(checkout, "dist/proto/errors.js");
  for (const [code, { status }] of Object.entries(errorCodes)) add("error code", [`${code}=${status}`]);
  const { exitCodes } = await load<{ exitCodes: object }>(
    checkout,
    "dist/cli/exit-codes.js",
    "dist/node/cli/outcome.js",
  );
  for (const [name, code] of Object.entries(exitCodes)) add("exit code", [`${name}=${code}`]);
  const redis = ["connection-state", "session"]
    .map((name) => `dist/router/compat/redis/${name}.js`)
    .find((path) => existsSync(join(checkout, path)));
  if (redis === undefined) return;
  const { allCommands } = await load<{ allCommands: Map<string, unknown> }>(checkout, redis);
  add("redis command", [...allCommands.keys()]);
}

interface Command {
  readonly name: string;
  readonly actions?: readonly string[];
  readonly settings: readonly { readonly flag: string; readonly choices?: readonly string[] }[];
}

async function addCommands(checkout: string, add: Add): Promise<void> {
  type Config = Record<"environmentName" | "fileKey", (flag: string) => string>;
  const { commands } = await load<{ commands: Command[] }>(
    checkout,
    "dist/cli/commands/catalog.js",
    "dist/node/cli/commands.js",
  );
  const { environmentName, fileKey } = await load<Config>(
    checkout,
    "dist/cli/args/setting.js",
    "dist/node/config.js",
  );
  for (const { name, actions = [], settings } of commands) {
    add("command", [name]);
    add(`command ${name} action`, actions);
    for (const { flag, choices = [] } of settings) {
      add(`command ${name} flag`, [`--${flag}`, ...choices.map((choice) => `--${flag}=${choice}`)]);
      add("variable", [environmentName(flag)]);
      add("config file key", [fileKey(flag)]);
    }
  }
}

interface Manifest {
  readonly bin: object;
  readonly engines: { readonly node: string };
  readonly exports: Record<string, { readonly types: string; readonly default: string }>;
}

async function addPackage(checkout: string, add: Add): Promise<void> {
  const manifest: Manifest = JSON.parse(readFileSync(join(checkout, "package.json"), "utf8"));
  add("package bin", Object.keys(manifest.bin));
  add("package node", [manifest.engines.node]);
  for (const [path, entry] of Object.entries(manifest.exports)) {
    const subject = `export ${join("kvorum", path)}`;
    add(subject, declaredNames(readFileSync(join(checkout, entry.types), "utf8")));
    for (const [name, value] of Object.entries(await load<object>(checkout, entry.default))) {
      add(subject, [name]);
      add(`${subject} ${name} member`, membersOf(value));
    }
  }
}

/** The names that a declaration file exports. Types are not visible at run time. */
export function declaredNames(source: string): string[] {
  const lists = [...source.matchAll(/^export (?:type )?\{([^}]*)\}/gm)].map(([, list]) => list).join(",");
  const listed = lists.match(/\w+(?=\s*(?:,|$))/g) ?? [];
  return [...listed, ...(source.match(/(?<=^export (?:interface|type|declare \w+) )\w+/gm) ?? [])];
}

/** The keys of an object, or the methods and accessors of a class, including inherited ones. */
function membersOf(value: unknown): string[] {
  if (typeof value === "object" && value !== null) return Object.keys(value);
  if (typeof value !== "function" || value.prototype === undefined) return [];
  const own = Object.getOwnPropertyNames(value.prototype).filter((name) => name !== "constructor");
  const parent: unknown = Object.getPrototypeOf(value);
  // The members of Node's own classes depend on its version. Those classes are not written with `class`.
  return String(parent).startsWith("class ") ? [...own, ...membersOf(parent)] : own;
}

/** @param formerPath - where older releases have the module */
function load<T>(checkout: string, path: string, formerPath = path): Promise<T> {
  const found = existsSync(join(checkout, path)) ? path : formerPath;
  return import(pathToFileURL(join(checkout, found)).href);
}
