import { createReadStream } from "node:fs";
import { readFile } from "node:fs/promises";
import type { Writable } from "node:stream";
import type { Io } from "./command.ts";
import { LogOutput } from "./log-output.ts";

/** The real terminal, pipes, files and clock. */
export function processIo(): Io {
  const { stdout, stderr } = process;
  let logs: { readonly out: LogOutput; readonly err: LogOutput } | undefined;
  return {
    out: (text) => void (logs?.out ?? stdout).write(text),
    err: (text) => void (logs?.err ?? stderr).write(text),
    flushed: async () => {
      if (logs === undefined) await Promise.all([emptied(stdout), emptied(stderr)]);
    },
    useAsLog() {
      logs ??= { out: new LogOutput(stdout, droppedNotice), err: new LogOutput(stderr, droppedNotice) };
    },
    outIsTerminal: stdout.isTTY === true,
    outRows: () => stdout.rows || undefined,
    errIsTerminal: stderr.isTTY === true,
    // Some terminals do not know how wide they are.
    errColumns: stderr.columns || 80,
    nowMs: () => performance.now(),
    sleep: (ms) => new Promise((resolve) => setTimeout(resolve, Math.max(0, ms))),
    every(ms, run) {
      const timer = setInterval(run, ms).unref();
      return () => clearInterval(timer);
    },
    input: (path) => (path === undefined ? process.stdin : createReadStream(path)),
    ask,
    readFile: (path) => readFile(path),
    limitHeapGrowth: async () => (await import("./machine/heap.ts")).sizeHeapForStream(),
    keepCodeOptimised: async () => (await import("./machine/compiler.ts")).keepCodeOptimised(),
    onStop(run) {
      // One Ctrl-C may arrive twice: from the terminal, and forwarded by npm or timeout.
      for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, run);
    },
  };
}

function droppedNotice(dropped: number): string {
  return `kvorum: warning: log lines were dropped, because they could not be written: ${dropped}\n`;
}

/** Waits for earlier writes, which a full pipe delays. main.ts handles write errors before this resolves. */
function emptied(stream: Writable): Promise<void> {
  return new Promise((resolve) => stream.write("", () => resolve()));
}

async function ask(question: string): Promise<string | undefined> {
  if (process.stdin.isTTY !== true) return undefined;
  const { createInterface } = await import("node:readline");
  const lines = createInterface({ input: process.stdin, output: process.stderr });
  return new Promise((resolve) => {
    // Ctrl-C and Ctrl-D count as "no".
    lines.once("close", () => resolve(""));
    lines.question(question, (answer) => {
      resolve(answer);
      lines.close();
    });
  });
}
