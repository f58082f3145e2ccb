import { expect, it } from "vitest";
import type { Cluster, Request } from "../base/cluster.ts";
import { ClusterError } from "../base/errors.ts";
import { StandbyTarget } from "./target.ts";

/** A standby that rejects more than `changesMax` changes. `applied` has each batch's keys and position. */
function standby(changesMax: number) {
  const applied: string[] = [];
  const json = ({ body }: Request) => {
    const { revision, position, changes } = JSON.parse(String(body));
    expect(revision).toBe(applied.length);
    if (changes.length > changesMax) throw new ClusterError("failed", "large", { code: "request_too_large" });
    const keys = changes.map(({ key }: { key: string }) => key).join("");
    return { revision: applied.push(`${keys} ${position.phase} ${position.time}`) };
  };
  const cluster = { open: () => ({ json }) } as unknown as Cluster;
  const target = new StandbyTarget(cluster, { id: "a", serial: 1, phase: "following", time: 1 }, 0, () => {});
  const add = (keys: string, time: number) =>
    target.add(
      [...keys].map((key) => ({ keyspace: "default", key })),
      { phase: "following", time },
    );
  return { target, add, applied };
}

it("R82, R115: a batch that rewrites too much is divided between its transactions", async () => {
  const { target, add, applied } = standby(2);
  await add("ab", 2);
  await add("cd", 3);
  await add("e", 4);
  await add("", 5);
  await target.flush();
  expect(applied).toEqual(["ab following 2", "cd following 3", "e following 5"]);
});

it("R82, R115: the standby is loading between the pieces of one such transaction", async () => {
  const { target, add, applied } = standby(2);
  await add("a", 2);
  await add("bcde", 3);
  await target.flush();
  expect(applied).toEqual(["a following 2", "bc loading 2", "de following 3"]);
});

it("a single change that is rejected ends the replay", async () => {
  const { target, add } = standby(0);
  await add("ab", 2);
  await expect(target.flush()).rejects.toThrow("large");
});
