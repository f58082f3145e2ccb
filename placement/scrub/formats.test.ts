import { expect, it } from "vitest";
import { encodeScrubMark, hexOf, scrubReplyCodec, scrubRequestCodec } from "#proto";
import { encodeCommand } from "../state/commands.ts";
import { emptyState } from "../state/state.ts";
import { Tables } from "../state/tables.ts";

it("R11: the commands, messages and rows of scrubs keep their bytes", () => {
  const digests = [{ kind: "keys", rows: 1, bytes: 2, hash: "h" }];
  const replicas = [{ nodeId: 7, replicaId: 8, digests }];
  const comparison = { group: 3, index: 4, version: 5, atMicros: 6, replicas };
  const skips = [{ shard: 3, reason: "r" }];
  const bytes = [
    encodeScrubMark("c"),
    encodeCommand({ name: "scrub.mark", check: "c" }),
    encodeCommand({ name: "scrub.record", comparison, run: 9 }),
    encodeCommand({ name: "scrub.fail", group: 3, unreadable: [7] }),
    encodeCommand({ name: "scrub.start", id: 9, shard: 3 }),
    encodeCommand({ name: "scrub.end", id: 9, state: "done", skips }),
    scrubRequestCodec.encode({
      step: "mark",
      check: "c",
      group: 3,
      replicaId: 8,
      isUrgent: true,
      cacheAgeMsMax: 2,
    }),
    scrubReplyCodec.encode({ kind: "done", index: 4, version: 5, digests }),
  ];
  const tables = new Tables(emptyState(), { put: (_family, ...row) => bytes.push(...row), delete: () => {} });
  tables.putScrub({
    id: 3,
    state: "ok",
    sinceMicros: 6,
    wasChecked: true,
    run: 9,
    mismatch: comparison,
    unreadable: [7],
  });
  tables.putScrubRun({ id: 9, state: "done", startedMicros: 6, total: 2, checked: 1, skips, shard: 3 });
  expect(bytes.map(hexOf)).toMatchInlineSnapshot(`
    [
      "9250a163",
      "92aa73637275622e6d61726ba163",
      "93ac73637275622e7265636f72649503040506919307089194a46b6579730102a16809",
      "93aa73637275622e6661696c039107",
      "93ab73637275622e73746172740903",
      "94a973637275622e656e6409a4646f6e65919203a172",
      "96a46d61726ba1630308c302",
      "94a4646f6e6504059194a46b6579730102a168",
      "20180000000000000003",
      "9703a26f6b06c3099503040506919307089194a46b6579730102a1689107",
      "20190000000000000000",
      "9709a4646f6e65060201919203a17203",
    ]
  `);
});
