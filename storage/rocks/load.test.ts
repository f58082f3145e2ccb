import { expect, it, vi } from "vitest";
import { silentLogger, VirtualClock } from "#runtime";
import { openRocks } from "./load.ts";

it("if the native library fails to load, the error lists the supported platforms", async () => {
  vi.doMock("./rocks.ts", () => {
    throw new Error("No native build was found");
  });
  const opened = openRocks("/nowhere", { logger: silentLogger, clock: new VirtualClock() });
  await expect(opened).rejects.toMatchObject({
    code: "open_failed",
    message: expect.stringMatching(/failed to load: .*linux-x64.*container/),
  });
});
