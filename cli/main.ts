import { enableCompileCache } from "node:module";
import { fileURLToPath } from "node:url";
import { processIo } from "./process-io.ts";
import { run } from "./run.ts";

process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  // A closed pipe, as in `kvorum scan | head`, is not an error.
  if (error.code === "EPIPE") process.exit(0);
  process.stderr.write(`kvorum: stdout: ${error.message}\n`);
  process.exit(1);
});
// If stderr is closed, the exit code still reports the result.
process.stderr.on("error", () => {});

if ("pnp" in process.versions) await (await import("./plug-n-play.ts")).completeFileHandles();

// The cache is kept in the installation, and has no effect if that is read-only. In Node's default, the
// shared temporary directory, another user could replace the cached code. `NODE_COMPILE_CACHE` takes
// precedence.
enableCompileCache(fileURLToPath(new URL("../.compile-cache", import.meta.url)));
const io = processIo();
const code = await run({ argv: process.argv.slice(2), environment: process.env, io });
await io.flushed();
// Exit explicitly, so that a server's remaining sockets and timers cannot keep the process alive.
process.exit(code);
