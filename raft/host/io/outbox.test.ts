import { expect, it } from "vitest";
import type { Transport } from "#transport";
import { Outbox } from "./outbox.ts";
import { readMessages } from "./wire.ts";

it("R103: an empty append overtakes the entries of other groups, but not those of its own", () => {
  const sent: string[] = [];
  const send: Transport["send"] = (_to, _channel, body) => {
    for (const { group, message } of readMessages(body)) sent.push(`${group} after ${message.index}`);
    return "queued";
  };
  const outbox = new Outbox({ send } as Transport, () => {});
  const head = { kind: "append", from: 1, to: 2, term: 1 } as const;
  const entry = { index: 6, term: 1, kind: "normal", data: Uint8Array.of(1) } as const;
  outbox.add(2, 1, { ...head, index: 5, entries: [entry] });
  outbox.add(2, 1, { ...head, index: 6, entries: [] });
  outbox.add(2, 2, { ...head, index: 9, entries: [] });
  outbox.flush();
  expect(sent).toEqual(["2 after 9", "1 after 5", "1 after 6"]);
});
