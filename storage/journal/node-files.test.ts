import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, it, onTestFinished } from "vitest";
import { openJournalFiles } from "./node-files.ts";

const fileBytes = 200_000;

it.each([
  {
    name: "is padded to the end of its page, so that the page need not be read",
    from: 4_000,
    to: 5_000,
    zerosTo: 8_192,
  },
  { name: "that fills its page touches no other", from: 4_000, to: 8_192, zerosTo: 8_192 },
  { name: "does not grow the file for padding", from: 199_000, to: 199_500, zerosTo: fileBytes },
  {
    name: "in the thread pool is not padded, because a later one may overtake it",
    from: 8,
    to: 100_000,
    zerosTo: 100_000,
  },
])("a write $name", async ({ from, to, zerosTo }) => {
  const dir = mkdtempSync(join(tmpdir(), "kvorum-journal-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  writeFileSync(join(dir, "used"), Buffer.alloc(fileBytes, "o"));
  const files = await openJournalFiles(dir);
  const file = files.open("used");
  await promisify(file.write.bind(file))(Buffer.alloc(to - from, "n"), from);
  await new Promise<void>((resolve) => files.close(resolve));
  const wanted = Buffer.alloc(fileBytes, "o").fill("n", from, to).fill(0, to, zerosTo);
  expect(readFileSync(join(dir, "used")).equals(wanted)).toBe(true);
});
