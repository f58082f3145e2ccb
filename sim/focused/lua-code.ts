import { readFileSync } from "node:fs";
import { LuaWasmModule } from "lua-redis-wasm";

/** The engine of Redis scripts. A server reads the build's copy of it. */
export const luaCode: Uint8Array = readFileSync(new URL(LuaWasmModule.defaultWasmPath()));
