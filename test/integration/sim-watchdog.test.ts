import { expect, it } from "vitest";
import { runCommand } from "../support/launcher/command.ts";
import { root } from "../support/launcher/root.ts";

it("the simulator's watchdog kills a run that never ends, and names its seed", async () => {
  const code = `import("./dist/sim/main-watchdog.js").then(({ watchRuns }) => {
    const onRunStart = watchRuns(100);
    onRunStart(6);
    onRunStart(7);
    for (;;);
  })`;
  expect(await runCommand(process.execPath, ["-e", code], { folder: root })).toEqual({
    code: null,
    out: "seed 7 FAILED: still running after 0 s of CPU time\n  replay: npm run sim -- --seeds 1 --from 7\n",
    err: "",
  });
});
