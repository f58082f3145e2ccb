// @module-tag slow
import { expect, it } from "vitest";
import { forgetTable, loseJournalEnd, lostWritesDrill } from "../chaos/lost-writes-drill.ts";
import { testScope } from "../support/launcher/test-scope.ts";

const scope = testScope();
const options = { timeout: 600_000 };

it("R116: a node whose MANIFEST has lost a table is rebuilt under a running bank", options, async () => {
  expect(await lostWritesDrill(scope, forgetTable)).toEqual([]);
});

it("R1, R7: the peers reject a node whose loss it cannot know, and keep all writes", options, async () => {
  expect(await lostWritesDrill(scope, loseJournalEnd)).toEqual([]);
});
