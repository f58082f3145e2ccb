// Prepares a fresh machine: installs the npm packages and nats-server, and builds. It imports only Node's own
// modules, because no package is installed yet, and returns quickly when everything is in place.
//   node scripts/setup.mjs           all steps
//   node scripts/setup.mjs test      the same, and the tests' C compiler, strace, Redis, nginx and Chromium
//   node scripts/setup.mjs packages  only the npm packages
//   node scripts/setup.mjs build     the packages and the build (the simulator needs no nats-server)
//   node scripts/setup.mjs prepare   the same, as npm's hook: makes the checkout installable
//   node scripts/setup.mjs pack      the same, as npm's hook before it packs: adds RocksDB for all platforms,
//                                    and removes the hook `prepare` from the manifest
//   node scripts/setup.mjs packed    as npm's hook after it has packed: restores the manifest
//   node scripts/setup.mjs apt NAME...  only these Debian packages
//   node scripts/setup.mjs conda SPEC   only this package of conda-forge; prints the folder of its programs
import { realpathSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "./setup/build.mjs";
import { clientPackage } from "./setup/layout.mjs";
import {
  checkNode,
  checkServerPlatform,
  installBrowser,
  installFromConda,
  installFromDebian,
  installLinuxTools,
  installPackages,
  mustPrepare,
  SetupError,
} from "./setup/machine.mjs";
import { changeManifest, withoutPrepare, withPrepare } from "./setup/prepare-hook.mjs";
import { copyInstalledLibrary, downloadOtherLibraries, librariesOf } from "./setup/rocksdb.mjs";
import { installNginx, installServer } from "./setup/servers.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const [, , mode, ...names] = process.argv;
const client = join(root, clientPackage);

try {
  // Every mode does this, because a pack that fails or is interrupted does not run its last hook.
  for (const folder of [root, client]) changeManifest(folder, withPrepare);
  if (mode === "apt") await installFromDebian(names);
  else if (mode === "conda")
    for (const spec of names) process.stdout.write(`${installFromConda(root, spec)}\n`);
  else if (mode !== "packed" && (mode !== "prepare" || mustPrepare(root))) {
    checkNode();
    // What depends on the machine comes first, so that a failure precedes the long steps.
    if (mode === undefined) checkServerPlatform(librariesOf(root).map(({ platform }) => platform));
    if (mode === undefined || mode === "test") await installServer(root);
    installPackages(root);
    if (mode !== "packages" && !build(root))
      throw new SetupError("the build failed: see the compiler's errors above");
    // After the build, so that the other tests can run if this fails.
    if (mode === "test") {
      await installLinuxTools();
      await installNginx(root);
      await installBrowser();
    }
    if (mode === "prepare" || mode === "pack") copyInstalledLibrary(root);
    // npm runs a hook in the folder of its package.
    const isClient = process.cwd() === realpathSync(client);
    if (mode === "pack" && !isClient) downloadOtherLibraries(root);
    if (mode === "pack") changeManifest(isClient ? client : root, withoutPrepare);
  }
} catch (error) {
  const { code, message } = /** @type {NodeJS.ErrnoException} */ (error);
  const isReadOnly = code === "EACCES" || code === "EROFS";
  if (!isReadOnly && !(error instanceof SetupError)) throw error;
  process.stderr.write(`kvorum: ${isReadOnly ? "the set-up must write to the checkout: " : ""}${message}\n`);
  process.exitCode = 1;
}
