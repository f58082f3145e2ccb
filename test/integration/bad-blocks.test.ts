// @module-tag slow
import { expect, it } from "vitest";
import { badSectorDrill, secondBadBlockDrill } from "../chaos/block-drills.ts";
import { testScope } from "../support/launcher/test-scope.ts";
import { quietBank } from "../support/workload/bank.ts";

const scope = testScope();
const options = { megabytes: 1, bankShape: quietBank, say: () => {} };

it.runIf(process.platform === "linux")(
  "R117: a sector that returns EIO ends no process, and its shard is not healthy until it is rebuilt",
  async () => expect(await badSectorDrill(scope, options)).toEqual([]),
);

it("R104, R105, R106, R117: a cached and an unread bad block are repaired in turn, while both shards serve", async () => {
  expect(await secondBadBlockDrill(scope, options)).toEqual([]);
}, 360_000);
