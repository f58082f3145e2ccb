/** Rebuilds the files that a process leaves if it is killed after any of its system calls. @module */
import { mkdirSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";

/** The command that records the trace, with every string in hexadecimal and each descriptor's path. */
export function traceCommand(output: string): readonly string[] {
  const calls = "/^(openat|mkdir(at)?|rename(at2?)?|unlink(at)?|write|pwrite64|pwritev|ftruncate)$";
  return ["strace", "-fyxxz", "--seccomp-bpf", "-s", "1000000", "-o", output, "-e", `trace=${calls}`];
}

/** Contents by relative path. A folder has none. */
export type Files = ReadonlyMap<string, Buffer | undefined>;

export interface Step {
  /** The system call, and the file that it changed. */
  readonly name: string;
  readonly path: string;
  /** The state after the call. */
  readonly files: Files;
}

/** Yields each call that changes something below `dir`, which was empty. `write` is taken to append. */
export function* stepsOf(trace: string, dir: string): Iterable<Step> {
  const files = new Map<string, Buffer | undefined>();
  for (const line of trace.split("\n")) {
    const [, name, rest = ""] = /^\d+ +(\w+)\((.*)\) += /.exec(line.replace(/AT_FDCWD<.*?>/g, "")) ?? [];
    const [target, second, ...further] = [...rest.matchAll(/[<"]([\\x\da-f]*)[>"]/g)].map(([, hex = ""]) =>
      Buffer.from(hex.replaceAll("\\x", ""), "hex"),
    );
    if (name === undefined || !String(target).startsWith(`${dir}/`)) continue;
    const path = relative(dir, String(target));
    const before = files.get(path) ?? Buffer.alloc(0);
    const lastNumber = Number(/\d+$/.exec(rest)?.[0]);
    if (name.startsWith("mkdir")) files.set(path, undefined);
    else if (name.startsWith("unlink")) files.delete(path);
    else if (name.startsWith("rename")) files.set(relative(dir, String(second)), before).delete(path);
    else if (name === "ftruncate") files.set(path, Buffer.concat([before], lastNumber));
    else if (name === "openat") {
      if (!rest.includes("O_CREAT")) continue;
      files.set(path, rest.includes("O_TRUNC") ? Buffer.alloc(0) : before);
    } else if (second !== undefined) {
      const at = name === "write" ? before.length : lastNumber;
      const written = Buffer.concat([second, ...further]);
      const after = Buffer.concat([before], Math.max(before.length, at + written.length));
      written.copy(after, at);
      files.set(path, after);
    }
    yield { name, path, files: new Map(files) };
  }
}

export function writeFiles(dir: string, files: Files): void {
  mkdirSync(dir);
  for (const [path, content] of files) {
    if (content === undefined) mkdirSync(join(dir, path));
    else writeFileSync(join(dir, path), content);
  }
}
