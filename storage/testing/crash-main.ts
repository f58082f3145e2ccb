/**
 * The entry point of a child process. Its arguments are those of `writeUntilKilled`.
 * @module
 */
import { type Opener, writeUntilKilled } from "./crash-child.ts";

const [opener, dir = "", count] = process.argv.slice(2);
await writeUntilKilled(opener as Opener, dir, Number(count));
process.exit(0);
