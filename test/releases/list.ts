import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../support/launcher/root.ts";
import type { Contents } from "./contents.ts";

const here = join(root, "test/releases");

function recordedAtMs(release: string): number {
  const contents: Contents = JSON.parse(readFileSync(join(here, release, "contents.json"), "utf8"));
  return contents.recordedAtMs;
}

/** The releases, by their commit or tag, from the oldest: one for each folder of recordings. */
export const releases: readonly string[] = readdirSync(here, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map(({ name }) => name)
  .sort((a, b) => recordedAtMs(a) - recordedAtMs(b));

/** The newest release. Its names and types are kept, and its clusters upgrade node by node. */
export const previousRelease = "bcf4b11e";

/** Release 0.8.0, from which the checks of `test/deploy/` upgrade by stopping all nodes. */
export const deployedRelease = "814d362c";
