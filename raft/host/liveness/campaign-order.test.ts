import { describe, expect, it } from "vitest";
import { confOf, groupOf, live } from "../testing/fake-group.ts";
import { campaignRank } from "./campaign-order.ts";

describe("the campaign order (R20)", () => {
  const conf = confOf([1, 2, 3, 4, 5]);
  const rankOf = (group: number, replica: number, gone: readonly number[] = [1]): number | undefined =>
    campaignRank(
      groupOf({ group, replica, conf }),
      1,
      live((node) => !gone.includes(node)),
    );

  it("gives each live voter of a group a distinct rank", () => {
    for (let group = 1; group <= 200; group++) {
      expect([2, 3, 4, 5].map((replica) => rankOf(group, replica)).sort()).toEqual([0, 1, 2, 3]);
      expect([3, 4, 5].map((replica) => rankOf(group, replica, [1, 2])).sort()).toEqual([0, 1, 2]);
    }
  });

  it("spreads a lost node's leaders over the others", () => {
    const firsts = new Map<number, number>();
    for (let group = 1; group <= 4000; group++) {
      for (const replica of [2, 3, 4, 5]) {
        if (rankOf(group, replica) === 0) firsts.set(replica, (firsts.get(replica) ?? 0) + 1);
      }
    }
    for (const count of firsts.values()) expect(Math.abs(count - 1000)).toBeLessThan(150);
    expect(firsts.size).toBe(4);
  });

  it("gives a non-voter no rank", () => {
    expect(campaignRank(groupOf({ replica: 9, conf }), 1, live())).toBeUndefined();
  });
});
