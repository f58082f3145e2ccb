import { expect, it } from "vitest";
import { encodeFrames, multiplexType } from "#client/shared";
import { startTestCluster } from "./mod.ts";

it("a streamed response that is complete at once ends, so that the test runner can exit", async () => {
  await using cluster = await startTestCluster({ nodes: 1, shards: 1 });
  const response = await cluster.fetch("http://n1/v1/multiplex", {
    method: "POST",
    headers: { "content-type": multiplexType },
    body: encodeFrames([{ head: "GET /v1/kv/a", body: "" }]),
  });
  expect(await response.text()).toContain("0 404");
});
