/**
 * The entry point that `startCrashChild` runs. Its arguments are those of `writeUntilKilled`.
 * @module
 */
import { type Opener, writeUntilKilled } from "./crash-child.ts";

const [opener, dir = "", count] = process.argv.slice(1);
await writeUntilKilled(opener as Opener, dir, Number(count));
