import { processIo } from "./process-io.ts";
import { run } from "./run.ts";

process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  // A reader that has seen enough (`kvorum scan | head`) is no error.
  if (error.code === "EPIPE") process.exit(0);
  process.stderr.write(`kvorum: stdout: ${error.message}\n`);
  process.exit(1);
});
// Nobody reads what is said there: the exit code still tells.
process.stderr.on("error", () => {});

const io = processIo();
const code = await run({ argv: process.argv.slice(2), environment: process.env, io });
await io.flushed();
// A server's last sockets and timers must not hold a stopped process.
process.exit(code);
