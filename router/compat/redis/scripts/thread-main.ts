/** The entry file of the thread that runs scripts. @module */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createContext, Script } from "node:vm";
import { parentPort, workerData } from "node:worker_threads";
import { type Batch, scriptLimits } from "./batch.ts";
import { evaluateBatch } from "./evaluator.ts";
import { Lua } from "./lua.ts";

const folder: string = workerData;
const lua = new Lua(readFileSync(join(folder, "redis_lua.wasm")));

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

parentPort?.on("message", (batch: Batch) => parentPort?.postMessage(evaluateBatch(lua, batch, limitTime)));
