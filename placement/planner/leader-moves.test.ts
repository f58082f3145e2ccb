import { expect, it } from "vitest";
import { leaderMoves } from "./leader-moves.ts";

it("R13: a search that finds no chain visits each group once, however many nodes could start one", () => {
  const nodes = Array.from({ length: 20 }, (_, at) => at + 1);
  let visits = 0;
  const leaderships = [...nodes, ...nodes].map((leader, group) => ({
    group,
    leader,
    get candidates() {
      visits += 1;
      return [(leader % nodes.length) + 1];
    },
  }));
  expect(leaderMoves([...nodes, 99], leaderships, 8)).toEqual([]);
  expect(visits, "one more builds the index").toBe(2 * leaderships.length);
});
