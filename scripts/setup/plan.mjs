// The decisions of the set-up as pure functions, so that they can be tested.
import { delimiter } from "node:path";

/** The oldest major version of Node that Kvorum supports, as in package.json's "engines". */
const oldestNode = 26;

/**
 * @param {string} version - as in `process.versions.node`
 * @returns {string | undefined} what to do about it, in one line; undefined when it is new enough
 */
export function nodeProblem(version) {
  if (Number.parseInt(version, 10) >= oldestNode) return undefined;
  return `Kvorum needs Node ${oldestNode} or newer and this is ${version}: install one from https://nodejs.org or with your version manager (nvm install ${oldestNode})`;
}

/** RocksDB's library needs glibc 2.34. */
const oldestGlibcMinor = 34;

/**
 * @param {{ os: string, arch: string, glibc: string | undefined }} machine - `glibc` is its version
 * @param {readonly string[]} supported - the platforms that have a RocksDB library
 * @returns {string | undefined} why a storage node cannot run there, in one line
 */
export function serverProblem({ os, arch, glibc }, supported) {
  const clientOnly = "npm run build builds the client here";
  if (os === "win32") return `servers need WSL on Windows: run this command there; ${clientOnly}`;
  const advice = `use a container such as node:26-bookworm-slim; ${clientOnly}`;
  const libc = glibc === undefined ? "musl" : "glibc";
  const platform = os === "linux" ? `${os}-${arch}-${libc}` : `${os}-${arch}`;
  if (!supported.includes(platform))
    return `servers run on ${supported.join(", ")}, not on ${platform}: ${advice}`;
  if (glibc !== undefined && Number(glibc.split(".")[1]) < oldestGlibcMinor)
    return `servers need glibc 2.${oldestGlibcMinor} or newer and this is ${glibc}: ${advice}`;
  return undefined;
}

/**
 * @param {number | undefined} installedMs - when npm last installed; undefined: never
 * @param {number} lockMs - when the lock file changed
 * @returns {boolean} whether the packages have to be installed
 */
export function packagesAreStale(installedMs, lockMs) {
  return installedMs === undefined || installedMs < lockMs;
}

/**
 * npm runs `prepare` before it packs this checkout, when a project installs it by path or git URL, and after
 * an install in the checkout itself.
 * @param {object} facts
 * @param {boolean} facts.isNested - the set-up started this npm, and builds after it
 * @param {boolean} facts.isOwnInstall - `npm ci` or `npm install` in the checkout
 * @param {boolean} facts.hasCompiler - false after `npm ci --omit=dev`, whose choice must stand
 * @returns {boolean} whether to install what is missing and to build
 */
export function needsPreparing({ isNested, isOwnInstall, hasCompiler }) {
  return !isNested && (hasCompiler || !isOwnInstall);
}

/** @param {string | undefined} path - the PATH variable */
export function pathFolders(path) {
  return (path ?? "").split(delimiter).filter((folder) => folder !== "");
}

/** Searched after the PATH, which often lacks these folders for users other than root. */
const serverFolders = ["/usr/sbin", "/usr/local/sbin", "/usr/local/bin", "/opt/homebrew/bin"];

/**
 * @param {string | undefined} path - the PATH variable
 * @returns {string[]} where a nats-server may be, in the order of preference
 */
export function serverCandidates(path) {
  return [...new Set([...pathFolders(path), ...serverFolders])].map((folder) => `${folder}/nats-server`);
}

/**
 * @typedef {object} Step
 * @property {string[]} command - program and arguments
 * @property {boolean} optional - the set-up continues if it fails
 */

/**
 * @typedef {{ kind: "run", steps: Step[], ask: boolean } | { kind: "cannot", message: string }} Plan
 */

/**
 * @typedef {object} Program
 * @property {string} name - of the program and of its package
 * @property {string} byHand - how to get it without a package manager
 * @property {string[]} [args] - what the package manager gets in place of the name
 * @property {string[]} [notFrom] - the package managers that do not offer it
 */

/** @type {Program} */
export const natsServer = {
  name: "nats-server",
  byHand: "put the nats-server binary (https://github.com/nats-io/nats-server/releases) on your PATH",
};

/**
 * Only the tests need it.
 * @type {Program}
 */
export const chromium = {
  name: "chromium",
  byHand: "set KVORUM_TEST_CHROMIUM to the path of Chromium or Chrome",
  notFrom: ["brew"],
};

/** @type {Program} */
export const compiler = { name: "gcc", byHand: "install a C compiler as cc", notFrom: ["brew"] };

/**
 * It contains the server's program, as `redis-check-rdb`. The package `redis-server` would start a service.
 * @type {Program}
 */
export const redisTools = { name: "redis-tools", byHand: "put redis-server on your PATH" };

/** @type {Program} */
export const nginx = { name: "nginx", byHand: "put nginx on your PATH" };

/** @type {Program} */
export const strace = { name: "strace", byHand: "put strace on your PATH", notFrom: ["brew"] };

/**
 * The package managers, with the arguments that install a package.
 * @type {ReadonlyArray<{ program: string, needsRoot: boolean, update?: string[], install: string[] }>}
 */
const managers = [
  // Recommended packages are left out, because some of them start services.
  {
    program: "apt-get",
    needsRoot: true,
    update: ["update"],
    install: ["install", "-y", "--no-install-recommends"],
  },
  { program: "dnf", needsRoot: true, install: ["install", "-y"] },
  { program: "zypper", needsRoot: true, install: ["--non-interactive", "install"] },
  { program: "apk", needsRoot: true, install: ["add"] },
  { program: "pacman", needsRoot: true, install: ["-S", "--noconfirm"] },
  { program: "brew", needsRoot: false, install: ["install"] },
];

/**
 * Packages by their names in Debian, which other package managers do not share.
 * @param {string[]} packages
 * @returns {Program}
 */
export function debianPackages(packages) {
  return {
    name: packages.join(", "),
    byHand: "install the equivalent of your system",
    args: packages,
    notFrom: managers.map(({ program }) => program).filter((program) => program !== "apt-get"),
  };
}

/** @param {string[]} command */
const line = (command) => command.join(" ");

/**
 * Plans the installation of a program. Nothing runs as root without the user's confirmation, unless the
 * process is already root and has no terminal.
 * @param {{ root: boolean, terminal: boolean, has: (program: string) => boolean }} machine
 * @param {Program} wanted
 * @returns {Plan}
 */
export function planInstall(machine, { name, byHand, args = [name], notFrom = [] }) {
  const manager = managers.find(({ program }) => machine.has(program) && !notFrom.includes(program));
  if (manager === undefined)
    return { kind: "cannot", message: `${name} was not found, and no package manager offers it: ${byHand}` };
  const { program, update } = manager;
  const asOther = manager.needsRoot && !machine.root;
  const install = [program, ...manager.install, ...args];
  if (asOther && !machine.has("sudo"))
    return { kind: "cannot", message: `${name} was not found; ${byHand}, or run as root: ${line(install)}` };
  const prefix = asOther ? ["sudo"] : [];
  const last = { command: [...prefix, ...install], optional: false };
  if (!machine.terminal && !machine.root) {
    return {
      kind: "cannot",
      message: `${name} was not found, and there is no terminal to confirm its installation; ${byHand}, or run: ${line(last.command)}`,
    };
  }
  const before = update === undefined ? [] : [{ command: [...prefix, program, ...update], optional: true }];
  return { kind: "run", steps: [...before, last], ask: machine.terminal };
}

/**
 * @param {string} answer - what the user typed at the prompt
 * @returns {boolean} true only for an explicit yes
 */
export function isYes(answer) {
  return /^y(es)?$/i.test(answer.trim());
}

/**
 * Plans the build by comparing the current sources with those of the last build.
 * @param {Readonly<Record<string, string>> | undefined} built - path to fingerprint; undefined: never built
 * @param {Readonly<Record<string, string>>} sources
 * @returns {{ compile: boolean, stale: string[] }} `stale`: outputs whose source went away and that must
 *   not stay. Only they are removed, since a cluster may be running from the others.
 */
export function planBuild(built, sources) {
  if (built === undefined) return { compile: true, stale: [] };
  const gone = Object.keys(built).filter((path) => !(path in sources));
  const changed = Object.entries(sources).some(([path, print]) => built[path] !== print);
  const stems = gone.map((path) => `dist/${path.replace(/\.ts$/, "")}`);
  return {
    compile: changed || gone.length > 0,
    stale: stems.flatMap((stem) => [`${stem}.js`, `${stem}.d.ts`]),
  };
}
