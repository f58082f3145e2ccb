// Provides a nats-server, without root where that is possible.
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { findProgram, install, isExecutable, run, say } from "./machine.mjs";
import { natsServer, serverCandidates } from "./plan.mjs";

/** The checkout's own copy. transport/nats/server.ts looks there last. */
const ownCopy = ".cache/bin/nats-server";

/**
 * Installs a nats-server if there is none. A user other than root gets a copy in the checkout if apt offers
 * the package. In all other cases the system's package manager installs it.
 * @param {string} root - the repository
 */
export async function installServer(root) {
  const isRoot = process.getuid?.() === 0;
  const copy = join(root, ownCopy);
  const find = () => [...serverCandidates(process.env["PATH"]), copy].find(isExecutable);
  if (find() === undefined && !isRoot && ["apt-get", "dpkg"].every(findProgram)) {
    say(`nats-server was not found; unpacking its package to ${ownCopy}, which needs no root`);
    mkdirSync(dirname(copy), { recursive: true });
    const folder = mkdtempSync(`${copy}-`);
    const program = download(folder) ? unpack(folder) : undefined;
    if (program !== undefined) renameSync(program, copy);
    rmSync(folder, { recursive: true });
  }
  await install(natsServer, find);
}

/**
 * @param {string} folder - receives the package
 * @returns {boolean} whether it succeeded
 */
function download(folder) {
  if (step(folder, "apt-get", "download", "nats-server")) return true;
  say("the system's package lists may be empty or outdated; fetching temporary ones");
  mkdirSync(join(folder, "lists/partial"), { recursive: true });
  const ownLists = ["-o", `Dir::State::Lists=${join(folder, "lists")}`, "-o", `Dir::Cache=${folder}`];
  // The update fails if any source does, although another source may have the package.
  step(folder, "apt-get", ...ownLists, "update", "-qq");
  return step(folder, "apt-get", ...ownLists, "download", "nats-server");
}

/**
 * @param {string} folder - contains the package
 * @returns {string | undefined} the path of the program, if it runs on this machine
 */
function unpack(folder) {
  const archive = readdirSync(folder).find((name) => name.endsWith(".deb"));
  if (archive === undefined || !step(folder, "dpkg", "-x", archive, ".")) return undefined;
  const program = ["usr/sbin", "usr/bin"].map((bin) => join(folder, bin, "nats-server")).find(existsSync);
  return program !== undefined && run(program, ["--version"]) ? program : undefined;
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
