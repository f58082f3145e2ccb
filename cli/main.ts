import { enableCompileCache } from "./compile-cache.ts";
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

enableCompileCache();
const io = processIo();
const code = await run({ argv: process.argv.slice(2), environment: process.env, io });
await io.flushed();
// Exit explicitly, so that a server's remaining sockets and timers cannot keep the process alive.
process.exit(code);
