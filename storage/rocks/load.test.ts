import { expect, it, vi } from "vitest";
import { silentLogger, VirtualClock } from "#runtime";
import { openRocks } from "./load.ts";

it("where the native library does not load, the error says for which systems there is one", async () => {
  vi.doMock("./rocks.ts", () => {
    throw new Error("No native build was found");
  });
  const opened = openRocks("/nowhere", { logger: silentLogger, clock: new VirtualClock() });
  await expect(opened).rejects.toMatchObject({
    code: "open_failed",
    message: expect.stringMatching(/failed to load: .*linux-x64.*container/),
  });
});
