import { expect, it, onTestFinished } from "vitest";
import { parseTokenFile, type TokenRule } from "../../auth/access.ts";
import { httpFixtures } from "../../testing/fixture.ts";

const createFixture = httpFixtures(onTestFinished);
const tokens = parseTokenFile("writer-secret write\nadmin-secret admin\n") as TokenRule[];

it.each(["/v1/kv/a?purge=true", "/v1/scan?prefix=a&purge=true"])("%s needs the admin level", async (url) => {
  const fixture = createFixture({ tokens });
  fixture.onWrite = () => ({ kind: "deleted", deleted: true, revision: 42, attempts: 1 });
  const statusFor = async (token: string): Promise<number> => {
    const headers = { host: "localhost", authorization: `Bearer ${token}` };
    return (await fixture.server.inject({ method: "DELETE", url, headers })).statusCode;
  };
  expect(await statusFor("writer-secret")).toBe(403);
  expect([...fixture.writes, ...fixture.rangeDeletes]).toEqual([]);
  expect(await statusFor("admin-secret")).toBe(200);
});
