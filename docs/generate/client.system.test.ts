// @module-tag slow
import { expect, it } from "vitest";
import { clientPage } from "./client.ts";

// `npm run docs` runs this test with `--update`, which writes the file.
it("docs/reference/client.md is current (otherwise run `npm run docs`)", { timeout: 300_000 }, async () => {
  await expect(clientPage()).toMatchFileSnapshot("../reference/client.md");
});
