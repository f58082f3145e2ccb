import { describe, expect, it } from "vitest";
import type { ShardDescriptor } from "#proto";
import { tile } from "./tiling.ts";

/** `id@version start-end`, with letters for keys and nothing for an open end. */
function shard(text: string): ShardDescriptor {
  const [, id = "", version = "", start = "", end = ""] = /^(\d+)@(\d+) (\w*)-(\w*)$/.exec(text) ?? [];
  return {
    id: Number(id),
    keyspace: 1,
    start: Buffer.from(start),
    end: Buffer.from(end),
    epoch: { version: Number(version), confVersion: 1 },
    replicas: [],
  };
}

const textOf = ({ start, end }: Pick<ShardDescriptor, "start" | "end">): string =>
  `${Buffer.from(start)}-${Buffer.from(end)}`;

describe("ranges recorded at different times are made to tile their keyspace (R43)", () => {
  it.each([
    { name: "no overlap", found: ["1@1 -m", "2@1 m-"], kept: ["1 -m", "2 m-"], gaps: [] },
    { name: "a parent from before its split", found: ["1@1 -", "2@2 m-"], kept: ["1 -m", "2 m-"], gaps: [] },
    {
      name: "before two splits",
      found: ["1@1 -", "3@3 t-", "2@3 m-t"],
      kept: ["1 -m", "2 m-t", "3 t-"],
      gaps: [],
    },
    { name: "a child whose replicas are lost", found: ["1@2 -m"], kept: ["1 -m"], gaps: ["m-"] },
    { name: "one in the middle lost", found: ["1@1 -f", "3@1 t-"], kept: ["1 -f", "3 t-"], gaps: ["f-t"] },
    { name: "a shard that a merge has absorbed", found: ["1@3 -", "2@2 m-"], kept: ["1 -"], gaps: [] },
    { name: "nothing is left", found: [], kept: [], gaps: ["-"] },
  ])("$name", ({ found, kept, gaps }) => {
    const tiled = tile(found.map(shard));
    expect(tiled.kept.map((one) => `${one.id} ${textOf(one)}`)).toEqual(kept);
    expect(tiled.gaps.map(textOf)).toEqual(gaps);
  });
});
