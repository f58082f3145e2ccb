import { spawnSync } from "node:child_process";
import { accessSync, constants, readdirSync } from "node:fs";
import { delimiter, join } from "node:path";

/**
 * Finds the third-party programs of the checks. Each function throws a `MissingProgram` that says what to
 * install. @module
 */

export class MissingProgram extends Error {}

const postgresRoot = "/usr/lib/postgresql";

export function consulProgram(): string {
  return (
    onPath("consul") ??
    missing("consul", "micromamba create -p DIR -c conda-forge consul, and add DIR/bin to PATH")
  );
}

export function tofuProgram(): string {
  return (
    onPath("tofu") ??
    missing("tofu", "micromamba create -p DIR -c conda-forge opentofu, and add DIR/bin to PATH")
  );
}

export function patroniProgram(): string {
  const advice = "apt-get install patroni python3-consul postgresql";
  pythonWith("consul", advice);
  return onPath("patroni") ?? missing("patroni", advice);
}

/** The folder of the newest PostgreSQL server that Debian has installed. */
export function postgresFolder(): string {
  const versions = isExecutable(postgresRoot) ? readdirSync(postgresRoot) : [];
  const folders = versions
    .sort((a, b) => Number(b) - Number(a))
    .map((version) => join(postgresRoot, version, "bin"));
  return (
    folders.find((folder) => isExecutable(join(folder, "initdb"))) ??
    missing("PostgreSQL", "apt-get install postgresql")
  );
}

/**
 * A Python that can import the module. Debian's packages belong to its own interpreter, which may not be
 * first on PATH.
 */
export function pythonWith(module: string, advice: string): string {
  const imports = (python: string): boolean => spawnSync(python, ["-c", `import ${module}`]).status === 0;
  return ["python3", "/usr/bin/python3"].find(imports) ?? missing(`the Python module ${module}`, advice);
}

function onPath(name: string): string | undefined {
  return (process.env["PATH"] ?? "")
    .split(delimiter)
    .map((folder) => join(folder, name))
    .find(isExecutable);
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

function missing(what: string, advice: string): never {
  throw new MissingProgram(`${what} is missing: ${advice}`);
}
