/** The reference of the client, which TypeDoc generates from the docstrings. @module */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { root } from "../../test/support/launcher/root.ts";
import { page, table } from "./markdown.ts";

/** The types that a reader starts from. TypeDoc lists all exports by kind and name. */
const contents = [
  [
    "the client",
    "[Kvorum](#class-kvorum), [KvorumOptions](#interface-kvorumoptions), [KvorumError](#class-kvorumerror)",
  ],
  [
    "keys",
    "[View](#interface-view), [Keys](#interface-keys), [Entry](#interface-entry), [Range](#type-range)",
  ],
  ["options", "[Call](#interface-call), [Read](#interface-read), [Write](#interface-write)"],
  ["values", "[json](#function-json), [Codec](#interface-codec), [tuple](#function-tuple)"],
  ["transactions", "[Tx](#interface-tx), [op](#interface-operations), [when](#interface-conditions)"],
  ["watches", "[Watch](#interface-watch), [Change](#type-change), [Live](#interface-live)"],
  ["handles", "[Lock](#interface-lock), [Lease](#interface-lease), [Snapshot](#interface-snapshot)"],
  ["collections", "[Collection](#interface-collection), [Index](#interface-index)"],
  ["queues", "[Queue](#interface-queue), [Job](#interface-job), [WorkOptions](#interface-workoptions)"],
  ["administration", "[Admin](#interface-admin), with the [objects of the HTTP API](http.md#objects)"],
];

export function clientPage(): string {
  return page("Client API reference", [
    "This page lists the exports of `kvorum` and `kvorum-client`. [The guide](../guides/client.md) shows the\n" +
      "common tasks, [Client behaviour](client-behaviour.md) the edge cases, and [Errors](errors.md) the codes.",
    table(["subject", "start at"], contents),
    runTypeDoc().trim(),
  ]);
}

/** @throws Error with TypeDoc's output if it warns, for example of a link to an unknown name */
function runTypeDoc(): string {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-typedoc-"));
  try {
    const args = ["scripts/docs/typedoc.mjs", "--options", "docs/generate/typedoc.json", "--out", folder];
    execFileSync(process.execPath, args, { cwd: root, stdio: "pipe" });
    return readFileSync(join(folder, "client.md"), "utf8");
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
