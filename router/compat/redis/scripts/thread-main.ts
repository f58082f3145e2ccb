/** The entry file of the thread that runs scripts. The build bundles it with the engine's library. @module */
import { join } from "node:path";
import { createContext, Script } from "node:vm";
import { parentPort, workerData } from "node:worker_threads";
import { load } from "lua-redis-wasm";
import { type Batch, scriptLimits } from "./batch.ts";
import { evaluateBatch } from "./evaluator.ts";
import { Lua } from "./lua.ts";

const folder: string = workerData;
const files = { modulePath: join(folder, "redis_lua.mjs"), wasmPath: join(folder, "redis_lua.wasm") };
const startLua = (): Promise<Lua> => Lua.start((options) => load({ ...options, ...files }));

const context = createContext();
const callRun = new Script("run()");

/** The timeout of `vm` also interrupts WebAssembly. The context is no sandbox, and needs to be none. */
function limitTime(run: () => void): boolean {
  context["run"] = run;
  try {
    callRun.runInContext(context, { timeout: scriptLimits.runMsMax });
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ERR_SCRIPT_EXECUTION_TIMEOUT") return false;
    throw error;
  }
}

let started = startLua();
parentPort?.on("message", async (batch: Batch) => {
  const lua = await started;
  const evaluation = evaluateBatch(lua, batch, limitTime);
  if (lua.isBroken) started = startLua();
  parentPort?.postMessage(evaluation);
});
