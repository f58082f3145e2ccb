// Provides nats-server and nginx, without root where that is possible.
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { findProgram, install, isExecutable, run, say } from "./machine.mjs";
import { natsServer, nginx, serverCandidates } from "./plan.mjs";

/** The checkout's own copies. transport/nats/server.ts and test/support/launcher/nginx.ts look there. */
const ownFolder = ".cache/bin";

/**
 * Installs a nats-server if there is none. A user other than root gets a copy in the checkout if apt offers
 * the package. In all other cases the system's package manager installs it.
 * @param {string} root - the repository
 */
export async function installServer(root) {
  const isRoot = process.getuid?.() === 0;
  const copy = join(root, ownFolder, natsServer.name);
  const find = () => [...serverCandidates(process.env["PATH"]), copy].find(isExecutable);
  if (find() === undefined && !isRoot && hasApt()) copyFromDebian(natsServer.name, copy);
  await install(natsServer, find);
}

/**
 * Provides Debian's nginx, behind which tests run the client. The checkout gets a copy, because an installed
 * package would start a service.
 * @param {string} root - the repository
 */
export async function installNginx(root) {
  if (!hasApt()) return;
  const copy = join(root, ownFolder, nginx.name);
  const find = () => findProgram(nginx.name) ?? [copy, "/usr/sbin/nginx"].find(isExecutable);
  if (find() === undefined) copyFromDebian(nginx.name, copy);
  await install(nginx, find);
}

function hasApt() {
  return ["apt-get", "dpkg"].every(findProgram);
}

/**
 * Unpacks a program, unless it cannot be downloaded or does not run on this machine.
 * @param {string} name - of the program and of its package
 * @param {string} copy - the path that it gets
 */
function copyFromDebian(name, copy) {
  say(`${name} was not found; unpacking its package to ${ownFolder}/${name}, which needs no root`);
  mkdirSync(dirname(copy), { recursive: true });
  const folder = mkdtempSync(`${copy}-`);
  const program = download(name, folder) ? unpack(name, folder) : undefined;
  if (program !== undefined) renameSync(program, copy);
  rmSync(folder, { recursive: true });
}

/**
 * @param {string} name
 * @param {string} folder - receives the package
 * @returns {boolean} whether it succeeded
 */
function download(name, folder) {
  if (step(folder, "apt-get", "download", name)) return true;
  say("the system's package lists may be empty or outdated; fetching temporary ones");
  mkdirSync(join(folder, "lists/partial"), { recursive: true });
  const ownLists = ["-o", `Dir::State::Lists=${join(folder, "lists")}`, "-o", `Dir::Cache=${folder}`];
  // The update fails if any source does, although another source may have the package.
  step(folder, "apt-get", ...ownLists, "update", "-qq");
  return step(folder, "apt-get", ...ownLists, "download", name);
}

/**
 * @param {string} name
 * @param {string} folder - contains the package
 * @returns {string | undefined} the path of the program, if it runs on this machine
 */
function unpack(name, folder) {
  const archive = readdirSync(folder).find((file) => file.endsWith(".deb"));
  if (archive === undefined || !step(folder, "dpkg", "-x", archive, ".")) return undefined;
  const program = ["usr/sbin", "usr/bin"].map((bin) => join(folder, bin, name)).find(existsSync);
  return program !== undefined && run(program, ["-v"]) ? program : undefined;
}

/**
 * Prints a command, and runs it in `folder`.
 * @param {string} folder
 * @param {string} program
 * @param {...string} args
 */
function step(folder, program, ...args) {
  say([program, ...args].join(" "));
  return run(program, args, folder);
}
