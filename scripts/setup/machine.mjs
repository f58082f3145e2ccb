import { spawnSync } from "node:child_process";
import { accessSync, constants, existsSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline/promises";
import {
  chromium,
  compiler,
  debianPackages,
  isYes,
  natsServer,
  needsPreparing,
  nodeProblem,
  packagesAreStale,
  planInstall,
  serverCandidates,
} from "./plan.mjs";

/** A failed step. Its one-line message says what to install and how. */
export class SetupError extends Error {}

/** @param {string} text */
const say = (text) => process.stdout.write(`${text}\n`);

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
    hasCompiler: existsSync(join(root, "node_modules/.bin/tsc")),
  });
}

export function checkNode() {
  const problem = nodeProblem(process.versions.node);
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
  // Use the npm that started this script. NODE_ENV=production must not omit the compiler.
  const npm = process.env["npm_execpath"];
  // An npm that installs or packs this checkout passes its own flags on through the environment.
  const inherited = [
    "--global=false",
    "--location=project",
    "--dry-run=false",
    "--package-lock",
    "--prefix",
    root,
  ];
  const args = ["ci", "--include=dev", "--no-fund", "--no-audit", "--loglevel=error", ...inherited];
  const env = { [nestedVariable]: "1" };
  const inNpm = npm !== undefined && /npm-cli\.js$/.test(npm);
  const result = inNpm ? run(process.execPath, [npm, ...args], root, env) : run("npm", args, root, env);
  if (!result) {
    throw new SetupError(
      "the npm packages could not be installed: run npm ci to see why (it needs a registry)",
    );
  }
}

/** Installs a nats-server through the system's package manager, when there is none. */
export function installServer() {
  return install(natsServer, findServer);
}

/** Installs Chromium likewise. test/support/launcher/chromium.ts looks in the same places. */
export function installBrowser() {
  const names = ["chromium", "chromium-browser", "google-chrome"];
  return install(chromium, () => process.env["KVORUM_TEST_CHROMIUM"] ?? names.map(findProgram).find(Boolean));
}

/** On Linux, tests slow a disk through a library that they compile. */
export async function installCompiler() {
  if (process.platform === "linux") await install(compiler, () => findProgram("cc"));
}

/** @param {string[]} packages - by their names in Debian */
export function installFromDebian(packages) {
  return runPackageManager(debianPackages(packages));
}

/**
 * Installs a package of conda-forge into a folder of its own under `.cache/`, unless it is there.
 * @param {string} root - the repository
 * @param {string} spec - such as `consul` or `nodejs=24`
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
async function install(wanted, find) {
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

/** @returns {string | undefined} the nats-server to use */
export function findServer() {
  return serverCandidates(process.env["PATH"]).find(isExecutable);
}

/** @param {string} program */
function findProgram(program) {
  const folders = (process.env["PATH"] ?? "").split(":").filter((folder) => folder !== "");
  return folders.map((folder) => join(folder, program)).find(isExecutable);
}

/** @param {string} path */
function isExecutable(path) {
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
function run(program, args, cwd, env) {
  const result = spawnSync(program, args, { stdio: "inherit", cwd, env: { ...process.env, ...env } });
  return result.error === undefined && result.status === 0;
}
