import { expect, it } from "vitest";
import { KvorumError } from "../base/errors.ts";
import { ClientFixture, problem, type ReceivedRequest, type ScriptedResponse } from "../testing/fixture.ts";

/** A server with one counter, which another client increments before each of the first `rivals` writes. */
function counter(rivals: number): (received: ReceivedRequest) => ScriptedResponse {
  let [value, revision, left] = [5, 50, rivals];
  return ({ what, headers, body }) => {
    const headersNow = { etag: `"${revision}"`, "content-type": "application/json" };
    if (what.startsWith("GET")) return { body: value, headers: headersNow };
    if (what.includes("/reservations")) return { body: { state: "granted" } };
    if (left-- > 0) {
      value += 100;
      revision += 1;
    }
    if (headers.get("if-match") !== `"${revision}"`) return problem(412, "precondition_failed", { revision });
    value = Number(body);
    revision += 1;
    return { body: { revision } };
  };
}

it("an update calls the function again after a conflict", async () => {
  const fixture = new ClientFixture();
  fixture.answer = counter(2);
  const seen: unknown[] = [];
  const entry = await fixture.settle(
    fixture.kv.update("n", (old) => {
      seen.push(old);
      return Number(old) + 1;
    }),
  );
  expect(seen).toEqual([5, 105, 205]);
  expect(entry).toMatchObject({ key: "n", value: 206, revision: 53, contentType: "application/json" });
});

it("an update times out if every attempt conflicts", async () => {
  const fixture = new ClientFixture({ timeout: "3s" });
  fixture.answer = counter(Number.POSITIVE_INFINITY);
  const error = await fixture.settle(fixture.kv.update("n", (old) => Number(old) + 1));
  expect(KvorumError.is(error, "timeout") && error.outcome).toBe("not_applied");
  expect(fixture.nowMs).toBeLessThanOrEqual(3_000);
  expect(fixture.received.length).toBeLessThan(250);
});

it("an update creates an absent key, and null deletes it", async () => {
  const fixture = new ClientFixture();
  fixture.answer = ({ what }) =>
    what.startsWith("GET") ? problem(404, "not_found") : { body: { revision: 7 } };
  const made = await fixture.settle(fixture.kv.update("a", (old) => [String(old)], { ttl: "1m" }));
  expect(made).toMatchObject({ value: ["null"], revision: 7, expires: new Date(Date.UTC(2026, 0, 1, 0, 1)) });
  expect(fixture.received[1]?.headers.get("if-none-match")).toBe("*");
  expect(await fixture.settle(fixture.kv.update("a", () => null))).toBeNull();
  fixture.answer = counter(0);
  expect(await fixture.settle(fixture.kv.update("a", () => null))).toBeNull();
  expect(fixture.trail.slice(1)).toEqual([
    "n1 PUT /v1/kv/a?ttl=60000ms",
    "n1 GET /v1/kv/a",
    "n1 GET /v1/kv/a",
    "n1 DELETE /v1/kv/a",
  ]);
});
