import { spawnSync } from "node:child_process";
import { accessSync, constants, existsSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { createInterface } from "node:readline/promises";
import { compilerScript } from "./layout.mjs";
import {
  chromium,
  compiler,
  debianPackages,
  isYes,
  needsPreparing,
  nodeProblem,
  packagesAreStale,
  pathFolders,
  planInstall,
  redisTools,
  serverProblem,
  strace,
} from "./plan.mjs";

/** A failed step. Its one-line message says what to install and how. */
export class SetupError extends Error {}

/** @param {string} text */
export const say = (text) => process.stdout.write(`${text}\n`);

/** Set for the `npm ci` that the set-up itself runs. */
const nestedVariable = "KVORUM_SETUP_INSTALLS";

/**
 * @param {string} root - the repository
 * @returns {boolean} whether npm's `prepare` hook has anything to do
 */
export function mustPrepare(root) {
  const project = process.env["npm_config_local_prefix"];
  return needsPreparing({
    isNested: process.env[nestedVariable] !== undefined,
    isOwnInstall:
      ["ci", "install"].includes(process.env["npm_command"] ?? "") &&
      process.env["npm_config_global"] !== "true" &&
      project !== undefined &&
      resolve(project) === resolve(root),
    hasCompiler: existsSync(join(root, compilerScript)),
  });
}

export function checkNode() {
  const problem = nodeProblem(process.versions.node);
  if (problem !== undefined) throw new SetupError(problem);
}

/** @param {string[]} supported - the platforms that have a RocksDB library */
export function checkServerPlatform(supported) {
  const { header } = /** @type {{ header: { glibcVersionRuntime?: string } }} */ (process.report.getReport());
  const machine = { os: process.platform, arch: process.arch, glibc: header.glibcVersionRuntime };
  const problem = serverProblem(machine, supported);
  if (problem !== undefined) throw new SetupError(problem);
}

/**
 * Installs the npm packages of the lock file, when they are missing or older than it.
 * @param {string} root - the repository
 */
export function installPackages(root) {
  const installed = join(root, "node_modules/.package-lock.json");
  const installedMs = existsSync(installed) ? statSync(installed).mtimeMs : undefined;
  if (!packagesAreStale(installedMs, statSync(join(root, "package-lock.json")).mtimeMs)) return;
  say("installing npm packages: npm ci");
  // NODE_ENV=production must not omit the compiler.
  if (!npmCi(root, ["--include=dev"])) {
    throw new SetupError(
      "the npm packages could not be installed: run npm ci to see why (it needs a registry)",
    );
  }
}

/**
 * Runs `npm ci`. Its output goes to stderr, because `npm pack` prints the name of the tarball to stdout.
 * @param {string} project
 * @param {string[]} flags
 * @returns {boolean} whether it succeeded
 */
export function npmCi(project, flags) {
  // An npm that installs or packs this checkout passes its own flags on through the environment.
  const overrides = ["--global=false", "--location=project", "--dry-run=false", "--package-lock"];
  const quiet = ["--no-fund", "--no-audit", "--loglevel=error"];
  const [program = "", ...args] = [
    ...npmCommand(),
    "ci",
    ...flags,
    ...quiet,
    ...overrides,
    "--prefix",
    project,
  ];
  const env = { ...process.env, [nestedVariable]: "1" };
  return spawnSync(program, args, { cwd: project, env, stdio: ["ignore", 2, 2] }).status === 0;
}

/** Prefers the npm that started this script. On Windows, `npm` is a batch file, which cannot be spawned. */
function npmCommand() {
  const starter = process.env["npm_execpath"];
  if (starter?.endsWith("npm-cli.js")) return [process.execPath, starter];
  if (process.platform !== "win32") return ["npm"];
  return [process.execPath, join(dirname(process.execPath), "node_modules/npm/bin/npm-cli.js")];
}

/** Installs Chromium if there is none. test/support/launcher/chromium.ts looks in the same places. */
export function installBrowser() {
  const names = ["chromium", "chromium-browser", "google-chrome"];
  return install(chromium, () => process.env["KVORUM_TEST_CHROMIUM"] ?? names.map(findProgram).find(Boolean));
}

/**
 * On Linux, tests slow a disk through a library that they compile, trace the real syncs (R2), and compare
 * scripts with Redis (R134). test/lua/redis-server.ts looks for the same programs.
 */
export async function installLinuxTools() {
  if (process.platform !== "linux") return;
  await install(compiler, () => findProgram("cc"));
  await install(strace, () => findProgram("strace"));
  if (findProgram("apt-get"))
    await install(redisTools, () => findProgram("redis-server") ?? findProgram("redis-check-rdb"));
}

/** @param {string[]} packages - by their names in Debian */
export function installFromDebian(packages) {
  return runPackageManager(debianPackages(packages));
}

/**
 * Installs a package of conda-forge into a folder of its own under `.cache/`, unless it is there.
 * @param {string} root - the repository
 * @param {string} spec - such as `consul` or `etcd=3.6`
 * @returns {string} the folder of its programs
 */
export function installFromConda(root, spec) {
  if (!/^\w[\w-]*(=[\d.]+)?$/.test(spec)) throw new SetupError(`"${spec}" is not NAME or NAME=VERSION`);
  const prefix = join(root, ".cache/conda", spec.replace("=", "-"));
  // Written last, so that an interrupted installation is repeated.
  const stamp = join(prefix, ".installed");
  if (!existsSync(stamp)) {
    if (findProgram("micromamba") === undefined)
      throw new SetupError(`${spec} comes from conda-forge, and micromamba is not on the PATH`);
    rmSync(prefix, { recursive: true, force: true });
    if (!run("micromamba", ["create", "-y", "-p", prefix, "--override-channels", "-c", "conda-forge", spec]))
      throw new SetupError(`micromamba could not install ${spec} from conda-forge`);
    writeFileSync(stamp, "");
  }
  return join(prefix, "bin");
}

/**
 * @param {import("./plan.mjs").Program} wanted
 * @param {() => string | undefined} find - returns its path, if it is installed
 */
export async function install(wanted, find) {
  if (find() !== undefined) return;
  await runPackageManager(wanted);
  if (find() === undefined)
    throw new SetupError(`${wanted.name} was installed but is not found: put its folder on your PATH`);
}

/** @param {import("./plan.mjs").Program} wanted */
async function runPackageManager(wanted) {
  const { name } = wanted;
  const plan = planInstall(
    {
      root: process.getuid?.() === 0,
      terminal: process.stdin.isTTY === true && process.stdout.isTTY === true,
      has: (program) => findProgram(program) !== undefined,
    },
    wanted,
  );
  if (plan.kind === "cannot") throw new SetupError(plan.message);
  const commands = plan.steps.map((step) => step.command.join(" "));
  say(`${name} was not found; to install it: ${commands.join(" && ")}`);
  if (plan.ask && !(await confirm("Run this now? [y/N] "))) {
    throw new SetupError(`${name} is needed: run ${commands.at(-1)}`);
  }
  for (const { command, optional } of plan.steps) {
    const [program = "", ...args] = command;
    const done = run(program, args, undefined, { DEBIAN_FRONTEND: "noninteractive" });
    if (!done && !optional)
      throw new SetupError(`${command.join(" ")} failed: install ${name} and start again`);
  }
}

/** @param {string} program */
export function findProgram(program) {
  return pathFolders(process.env["PATH"])
    .map((folder) => join(folder, program))
    .find(isExecutable);
}

/** @param {string} path */
export function isExecutable(path) {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

/** @param {string} question */
async function confirm(question) {
  const terminal = createInterface({ input: process.stdin, output: process.stdout });
  try {
    return isYes(await terminal.question(question));
  } finally {
    terminal.close();
  }
}

/**
 * @param {string} program
 * @param {string[]} args
 * @param {string} [cwd]
 * @param {Record<string, string>} [env]
 * @returns {boolean} whether it succeeded
 */
export function run(program, args, cwd, env) {
  const result = spawnSync(program, args, { stdio: "inherit", cwd, env: { ...process.env, ...env } });
  return result.error === undefined && result.status === 0;
}
