import { readdirSync } from "node:fs";
import { join } from "node:path";
import { root } from "../support/launcher/root.ts";

/** The releases, by their commit or tag: one for each folder of recordings. */
export const releases: readonly string[] = readdirSync(join(root, "test/releases"), { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map(({ name }) => name);
