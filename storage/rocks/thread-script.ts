/**
 * The bundle of `thread-main.ts`. The build, and vitest when it runs the sources, replace this module by one
 * that holds the bundle (scripts/setup/bundle.mjs). Threads start on demand, possibly after an upgrade has
 * replaced the installed files, so their code must be loaded with that of the main thread (R110).
 */
export const threadScript: string = 'throw new Error("thread-main.ts was not bundled: run npm run build")';
