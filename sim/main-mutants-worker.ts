/**
 * A worker process of `main-mutants.ts`. It hunts one mutant per request, and exits when its parent
 * disconnects.
 * @module
 */
import process from "node:process";
import { invariant } from "#runtime";
import type { HuntRequest, WorkerMessage } from "./main-mutants.ts";
import { experiments, hunt, sharingControls } from "./mutants/mod.ts";

const shared = sharingControls(experiments);

function send(message: WorkerMessage): Promise<void> {
  return new Promise((resolve) => process.send?.(message, () => setImmediate(resolve)));
}

process.on("disconnect", () => process.exit());
process.on("message", async (request: HuntRequest) => {
  const experiment = shared.find(({ name }) => name === request.name);
  invariant(experiment !== undefined, "the parent requests only known mutants");
  const before = process.cpuUsage();
  const result = await hunt(experiment, request, (seed) => send({ kind: "running", seed }));
  const { user, system } = process.cpuUsage(before);
  await send({ kind: "done", result, cpuMs: (user + system) / 1000 });
});
