import { expect, it, onTestFinished } from "vitest";
import { httpFixtures } from "../../testing/fixture.ts";

it("/metrics accepts the timeout that kvorum doctor sends with every request", async () => {
  const { server } = httpFixtures(onTestFinished)();
  const headers = { host: "localhost" };
  expect((await server.inject({ method: "GET", url: "/metrics?timeout=5000ms", headers })).statusCode).toBe(
    200,
  );
});
