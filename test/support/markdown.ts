import { readFileSync } from "node:fs";
import { join, posix } from "node:path";

export function withoutCodeBlocks(markdown: string): string {
  return markdown.replaceAll(/^ *```.*?^ *```$/gms, "");
}

/** The relative links of a page. Their paths, like `page`, are relative to `root`. */
export function linksOf(root: string, page: string): { path: string; anchor: string | undefined }[] {
  const prose = withoutCodeBlocks(readFileSync(join(root, page), "utf8")).replaceAll(/`[^`\n]*`/g, "code");
  return [...prose.matchAll(/\]\((?![a-z]+:)([^)\s]+)\)/g)].map(([, target = ""]) => {
    const [path = "", anchor] = target.split("#");
    return { path: path === "" ? page : posix.join(page, "..", path), anchor };
  });
}
