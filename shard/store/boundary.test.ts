import { readdirSync, readFileSync } from "node:fs";
import { expect, it } from "vitest";

const root = new URL("../", import.meta.url);
const sources = readdirSync(root, { recursive: true, encoding: "utf8" })
  .filter((file) => file.endsWith(".ts") && !file.endsWith(".test.ts") && !file.startsWith("testing/"))
  .map((file) => ({ file, text: readFileSync(new URL(file, root), "utf8") }));

function filesUsing(name: string): readonly string[] {
  const pattern = new RegExp(`(?<!\\w)${name}(?!\\w)`);
  return sources.filter(({ text }) => pattern.test(text)).map(({ file }) => file);
}

it.each([
  '"data"',
  "dataKey",
  "dataRange",
  "encodedKeyOf",
  "encodeValueRow",
  "decodeValueRow",
  "valueRowOf",
  "revisionOfRow",
  "expiryOfRow",
  "rowWithoutValue",
  "expiryRow",
  "expiryValue",
])("only the store uses %s", (name) => {
  // The module exports `dataRange` for the salvage of a stopped node's store.
  const files = filesUsing(name).filter((file) => !(name === "dataRange" && file === "mod.ts"));
  expect(files).not.toEqual([]);
  expect(files.filter((file) => !file.startsWith("store/"))).toEqual([]);
});

it("only the write set writes user rows, and only the evaluator creates one", () => {
  expect(filesUsing('(put|delete)\\("data"')).toEqual(["store/write-set.ts"]);
  expect(filesUsing("new WriteSet")).toEqual(["apply/txn.ts"]);
});
