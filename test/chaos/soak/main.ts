/**
 * `npm run soak` runs one cluster for an hour under load and faults (README.md). The run is a child process,
 * because Node reads `NODE_EXTRA_CA_CERTS` only at startup. Its samples are evaluated however it ends.
 * @module
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, renameSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { cleanEnvironment } from "../../support/launcher/processes.ts";
import { root } from "../../support/launcher/root.ts";
import { Scope } from "../../support/launcher/scope.ts";
import { say } from "../drill.ts";
import { Deployment } from "./deployment.ts";
import { parseArguments, type SoakOptions, usage } from "./options.ts";
import { Recording } from "./recording.ts";
import { report } from "./report.ts";

/** @returns whether the workloads and the final checks passed */
async function runCluster(options: SoakOptions, out: string): Promise<boolean> {
  mkdirSync(dirname(out), { recursive: true });
  Recording.create(out, options);
  say(`samples, logs and the plot are in ${out}`);
  const scope = new Scope();
  try {
    const folder = scope.folder();
    const deployment = new Deployment(folder);
    await deployment.create();
    const program = fileURLToPath(new URL("soak.js", import.meta.url));
    const env = { ...cleanEnvironment(), NODE_EXTRA_CA_CERTS: deployment.authorityPath };
    const child = spawn(process.execPath, [program, folder, out], { env, stdio: "inherit" });
    for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => child.kill("SIGTERM"));
    const [code] = await once(child, "exit");
    if (code === 1) {
      renameSync(folder, `${folder}-failed`);
      say(`the nodes' data and the archive are kept in ${folder}-failed`);
    }
    return code === 0;
  } finally {
    await scope.end();
  }
}

try {
  const { out, report: recorded, ...options } = parseArguments(process.argv.slice(2));
  const startedAt = new Date().toISOString().slice(0, 19).replaceAll(":", "-");
  const folder = resolve(recorded ?? out ?? join(root, ".cache/soak", startedAt));
  const isCorrect = recorded !== undefined || (await runCluster(options, folder));
  const hasPassed = report(new Recording(folder), say) && isCorrect;
  say(`${recorded === undefined ? "the soak" : "the samples"} ${hasPassed ? "passed" : "FAILED"}`);
  process.exitCode = hasPassed ? 0 : 1;
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : error}\n${usage}\n`);
  process.exitCode = 2;
}
