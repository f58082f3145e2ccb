// @module-tag slow
/** Runs the commands of examples/README.md, with free ports. A command's comment is part of its output. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { freePorts } from "#transport/testing/ports";
import { runCommand } from "../support/launcher/command.ts";
import { ManagedProcess } from "../support/launcher/processes.ts";
import { root } from "../support/launcher/root.ts";
import { testScope } from "../support/launcher/test-scope.ts";

const scope = testScope();
const page = readFileSync(join(root, "examples/README.md"), "utf8");
/** The first example runs on the default cluster. */
const oneNode = { KVORUM_NODES: "1", KVORUM_SHARDS: "2" };

it.each([
  ["Shop", /the shop is at/, /the shop is at/, {}],
  ["Job queue", /attempt 3 of 3/, /0 active, \d failed/, oneNode],
  ["Settings service", /the settings are at/, /status: closed/, oneNode],
])("%s", async (title, ready, last, shape) => {
  const section = page.split(/^## /m).find((text) => text.startsWith(title)) ?? "";
  const [start, uses = ""] = [...section.matchAll(/^```sh\n(.*?)\n```$/gms)].map(([, block]) => block);
  const port = await freePorts(5);
  const logPath = join(scope.folder(), "example.log");
  const example = new ManagedProcess({
    command: ["sh", "-c", `cd "$0" && exec ${start}`, root],
    environment: {
      ...shape,
      KVORUM_HTTP_PORT: `${port}`,
      KVORUM_NATS_PORT: `${port + 3}`,
      PORT: `${port + 4}`,
    },
    logPath,
  });
  scope.defer(() => example.stop());
  await example.untilLogged(ready);

  const environment = { KVORUM_URL: `http://127.0.0.1:${port}` };
  for (const line of uses.replaceAll(":3000/", `:${port + 4}/`).split("\n")) {
    const out = expect.stringContaining(line.split(" # ")[1] ?? "");
    // A job or a live map follows a write only after a moment.
    await expect
      .poll(() => runCommand("sh", ["-c", line], { folder: root, environment }), { message: line })
      .toMatchObject({ code: 0, out });
  }

  // Ctrl-C reaches the whole process group.
  process.kill(-example.pid, "SIGINT");
  expect(await example.exited).toEqual({ code: 0, signal: null });
  expect(readFileSync(logPath, "utf8")).toMatch(last);
});
