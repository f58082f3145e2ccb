/**
 * Records the type declarations of a build, and compares those of two builds with the compiler.
 * @module
 */
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, posix } from "node:path";
import { gunzipSync, gzipSync } from "node:zlib";
import { root } from "../support/launcher/root.ts";
import { declaredNames } from "./surface.ts";

/** The texts of a package's manifest and declaration files, by path. */
export type Declarations = Readonly<Record<string, string>>;

interface Manifest {
  readonly exports: Record<string, { readonly types: string }>;
  readonly imports?: Record<string, { readonly default: string }>;
}

const recording = "types.json.gz";

/** The ways to use an exported name. Those that do not compile against its own release are ignored. */
const forms = ["$", "$<string>", "$<any>", "$<any, any>", "typeof $"];

/** The unions that programs only pass in, and that may therefore gain alternatives. */
const argumentUnions = ["kvorum/raft Input"];

/** The types that only the package implements, and that may therefore gain required members. */
const resultInterfaces = [
  "kvorum Admin",
  "kvorum ScrubAdmin",
  "kvorum ClientAdmin",
  "kvorum/express-session KvorumSessionStore",
  "kvorum/keyv KeyvKvorum",
];

/** The declarations that the exports of a built checkout reach. */
export function declarationsOf(checkout: string): Declarations {
  const read = (path: string): string => readFileSync(join(checkout, path), "utf8");
  const { exports, imports }: Manifest = JSON.parse(read("package.json"));
  const manifest = JSON.stringify({ name: "kvorum", type: "module", exports, imports });
  const files: Record<string, string> = { "package.json": manifest };
  const paths = new Set(Object.values(exports).map(({ types }) => posix.normalize(types)));
  for (const path of paths) {
    const text = read(path).replace(/^ *\/\*\*[\s\S]*?\*\//gm, "");
    files[path] = text;
    for (const [, name = ""] of text.matchAll(/(?:from |import\()"([.#][^"]+)"/g)) {
      const imported = imports?.[name]?.default ?? posix.join(path, "..", name);
      paths.add(posix.normalize(imported).replace(/\.[jt]s$/, ".d.ts"));
    }
  }
  return files;
}

export function recordDeclarations(checkout: string, target: string): void {
  writeFileSync(join(target, recording), gzipSync(JSON.stringify(declarationsOf(checkout))));
}

export function recordedDeclarations(release: string): Declarations {
  return JSON.parse(gunzipSync(readFileSync(join(root, "test/releases", release, recording))).toString());
}

/**
 * Finds the exports of a release that a later build has changed incompatibly. A value of the old type must
 * fit the new one, as an argument or a test double does, and a new value the old type, as a result does.
 * @returns the compiler's explanation for each export
 */
export function incompatibilities(release: Declarations, later: Declarations): Record<string, string> {
  const checks = checksOf(release, later, "later");
  // A class with `#private` can have no test double. Without the mark, the later class can still fit it.
  const unmarked = Object.entries(release).map(([path, text]) => [path, text.replaceAll("#private;", "")]);
  const errors = compile({ release: Object.fromEntries(unmarked), later, same: release }, [
    ...checks,
    ...checksOf(release, release, "same"),
  ]);
  const found: Record<string, string> = {};
  const unchecked = new Set(checks.map(({ name }) => name));
  for (const [line, { name }] of checks.entries()) {
    if (errors.has(checks.length + line)) continue;
    unchecked.delete(name);
    const error = errors.get(line);
    if (error !== undefined) found[name] ??= error;
  }
  for (const name of unchecked) found[name] = "no form of this name compiles against its own release";
  return found;
}

interface Check {
  readonly name: string;
  /** One line of TypeScript. */
  readonly code: string;
}

function checksOf(release: Declarations, other: Declarations, folder: string): Check[] {
  const exportsOf = (files: Declarations): Manifest["exports"] =>
    JSON.parse(files["package.json"] ?? "").exports;
  const moduleOf = (own: string, types = ""): string => `import("./${own}/${types.replace(".d.ts", ".js")}")`;
  return Object.entries(exportsOf(release)).flatMap(([path, { types }]) => {
    const modules = [moduleOf("release", types), moduleOf(folder, exportsOf(other)[path]?.types)];
    return declaredNames(release[posix.normalize(types)] ?? "").flatMap((declared) =>
      forms.flatMap((form) => {
        const name = `${posix.join("kvorum", path)} ${declared}`;
        const [old, current] = modules.map((module) => form.replace("$", `${module}.${declared}`));
        const fits = (from = "", to = ""): Check => ({ name, code: `(value: ${from}): ${to} => value;` });
        return [
          ...(resultInterfaces.includes(name) ? [] : [fits(old, current)]),
          ...(argumentUnions.includes(name) ? [] : [fits(current, old)]),
          // An object fits a type that has lost an optional member.
          { name, code: `(member: keyof ${old}): keyof ${current} => member;` },
        ];
      }),
    );
  });
}

/** @returns the compiler's errors, by the index of their check */
function compile(packages: Record<string, Declarations>, checks: readonly Check[]): Map<number, string> {
  // Inside the repository, the declarations find the types of Node and of the adapters' libraries.
  mkdirSync(join(root, ".cache"), { recursive: true });
  const folder = mkdtempSync(join(root, ".cache/types-"));
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  };
  try {
    for (const [name, files] of Object.entries(packages))
      for (const [path, text] of Object.entries(files)) write(join(name, path), text);
    write("checks.mts", checks.map(({ code }) => code).join("\n"));
    const compilerOptions = { module: "nodenext", lib: ["esnext"], types: ["node"], skipLibCheck: true };
    write("tsconfig.json", JSON.stringify({ compilerOptions, files: ["checks.mts"] }));
    const args = ["--strict", "--noEmit", "--pretty", "false"];
    const options = { cwd: folder, encoding: "utf8", maxBuffer: 2 ** 28 } as const;
    const { stdout, stderr, error, signal } = spawnSync(join(root, "node_modules/.bin/tsc"), args, options);
    if (error || signal || stderr) throw new Error(`the compiler has failed: ${error ?? signal ?? stderr}`);
    const errors = new Map<number, string>();
    for (const message of stdout.replaceAll(folder, "").split(/\n(?=\S)/)) {
      // After a syntax error, whose code starts with 1, the compiler checks no types.
      const line = /^checks\.mts\((\d+),\d+\): error TS[^1]/.exec(message)?.[1];
      if (line === undefined) throw new Error(`unexpected output of the compiler: ${message}`);
      errors.set(Number(line) - 1, message);
    }
    return errors;
  } finally {
    rmSync(folder, { recursive: true });
  }
}
