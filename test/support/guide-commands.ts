import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./launcher/root.ts";

/** The lines of the first shell example under a heading of a guide. */
export function commandsOf(page: string, heading: string): string[] {
  const section = readFileSync(join(root, "docs/guides", page), "utf8").split(`\n## ${heading}\n`)[1] ?? "";
  return /^```sh\n(.*?)\n```$/ms.exec(section)?.[1]?.split("\n") ?? [];
}
