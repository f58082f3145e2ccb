import { expect, it, onTestFinished } from "vitest";
import { clusterSource } from "#backup";
import { url } from "../../args/flags.ts";
import { resolve } from "../../args/setting.ts";
import type { Context } from "../../command.ts";
import { healthyCluster } from "../../testing/documents.ts";
import { CliFixture } from "../../testing/fixture.ts";
import { environmentOf } from "./environment.ts";

it("R80: a survey lists the keyspaces again only if one was created since the last", async () => {
  const fixture = await CliFixture.open();
  onTestFinished(() => fixture.close());
  let [created, listed] = [1, 1];
  fixture.respond = (request) => {
    if (request.url === "/v1/admin/cluster")
      return { body: JSON.stringify({ ...healthyCluster, keyspaces_created: created }) };
    const items = Array.from({ length: listed }, (_, i) => ({
      name: `k${i}`,
      serial: i + 1,
      partition: "hash",
    }));
    // The first list after a creation was read before it.
    listed = created;
    return { body: JSON.stringify({ items }) };
  };
  const values = resolve([url], { flags: new Map([["url", [fixture.url]]]), environment: {} }, []);
  const source = clusterSource(environmentOf({ values, io: { nowMs: () => 0 } } as Context).cluster, 250);
  const survey = async () => [(await source.survey()).keyspaces.length, fixture.requests.splice(0).length];
  expect([await survey(), await survey()]).toEqual([
    [1, 2],
    [1, 2],
  ]);
  created = 2;
  expect(await survey()).toEqual([2, 3]);
});

it("R95: a survey reads the stored tokens as soon as a token file has given it the role", async () => {
  const fixture = await CliFixture.open();
  onTestFinished(() => fixture.close());
  let role = "read";
  fixture.respond = ({ url: path }) => {
    if (path === "/v1/admin/hashes" && role === "read")
      return { status: 403, body: JSON.stringify({ code: "forbidden", status: 403 }) };
    const cluster = { ...healthyCluster, keyspaces_created: 0, tokens_version: 1 };
    return { body: JSON.stringify({ ...cluster, items: [], tokens: [], grants: [{ role }] }) };
  };
  const values = resolve([url], { flags: new Map([["url", [fixture.url]]]), environment: {} }, []);
  const source = clusterSource(environmentOf({ values, io: { nowMs: () => 0 } } as Context).cluster, 250);
  const tokens = async () => (await source.survey()).configuration?.tokens;
  expect([await tokens(), await tokens()]).toEqual([undefined, undefined]);
  expect(fixture.requests.filter((request) => request.url === "/v1/admin/hashes")).toHaveLength(1);
  role = "backup";
  expect(await tokens()).toEqual([]);
});
