/**
 * Runs `npm start` in a fresh clone as the user `nobody`. A private mount namespace hides the machine's
 * nats-server and apt's package lists.
 * @module
 */
import assert from "node:assert/strict";
import { chmodSync, existsSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../support/launcher/root.ts";
import type { Scope } from "../../support/launcher/scope.ts";
import { packTarball, UserProject } from "../../support/launcher/user-project.ts";
import { devFlags } from "./dev-flags.ts";

/** Runs its arguments as `nobody`. */
const onBareMachine = `
for folder in $(echo "$PATH" | tr : ' ') /usr/sbin /usr/local/sbin /usr/local/bin; do
  [ ! -f "$folder/nats-server" ] || mount --bind /dev/null "$folder/nats-server"
done
mount -t tmpfs -o mode=755 empty /var/lib/apt/lists
exec setpriv --reuid=nobody --regid=nogroup --clear-groups "$@"
`;

export async function* startWithoutRoot(scope: Scope): AsyncIterable<string> {
  const home = new UserProject(scope);
  const clone = join(home.folder, "clone");
  await home.run(["git", "clone", "--quiet", "--no-hardlinks", root, clone]);
  await home.run(["chown", "-R", "nobody:nogroup", home.folder]);
  // The npm that runs this check exports root's settings, such as the folder of its cache.
  const settings = Object.keys(home.environment).filter((name) => /^(npm_|XDG_)/.test(name));
  const variables = {
    ...Object.fromEntries(settings.map((name) => [name, undefined])),
    npm_config_registry: (await home.run(["npm", "config", "get", "registry"])).trim(),
    npm_config_update_notifier: "false",
    HOME: home.folder,
    TMPDIR: home.folder,
    PATH: "/usr/local/bin:/usr/bin",
  };
  const asNobody = (command: readonly string[], namespaces: readonly string[] = []): Promise<string> =>
    home.run(["unshare", "--mount", ...namespaces, "sh", "-ec", onBareMachine, "sh", ...command], variables);
  const start = ["npm", "start", "--prefix", clone];

  await assert.rejects(asNobody(start, ["--net"]), /kvorum: nats-server was not found.* on your PATH/);
  assert.ok(!existsSync(join(clone, "node_modules")), "the failure precedes the long steps");
  yield "without a network, npm start says at once what is missing";

  const built = join(clone, "dist/node/main.js");
  await asNobody([...start, "--", ...(await devFlags(home.folder, 3)), "--", built, "put", "a", "stored"]);
  assert.ok(existsSync(join(clone, ".cache/bin/nats-server")), "the clone has its own nats-server");
  yield "npm start runs three nodes";

  const readOnly = new UserProject(scope);
  await readOnly.install("--ignore-scripts", "--omit=optional", await packTarball(scope, "kvorum"));
  chmodSync(readOnly.folder, 0o755);
  const kvorum = readOnly.bin("kvorum");
  const dev = [kvorum, "dev", ...(await devFlags(home.folder, 3)), "--", kvorum, "get", "a"];
  assert.match(await asNobody(["env", `PATH=${variables.PATH}:${clone}/.cache/bin`, ...dev]), /stored/);
  yield "a read-only install without scripts or optional packages serves the same data";
}
