import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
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

it("R8: reports the errors of the file system, and leaves no partial file", async () => {
  const dir = mkdtempSync(join(tmpdir(), "kvorum-journal-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const files = await openJournalFiles(dir);
  const errorOf = (start: (done: (error?: Error) => void) => void): Promise<unknown> => new Promise(start);
  writeFileSync(join(dir, "next.new"), "");
  const created = errorOf((done) => files.create("next", 8, (_, error) => done(error)));
  expect(await created).toMatchObject({ code: "EEXIST" });
  expect(readdirSync(dir)).toEqual([]);
  expect(await errorOf((done) => files.rename("missing", "next", done))).toMatchObject({ code: "ENOENT" });
  // A pipe can be neither written at a position nor synced.
  execFileSync("mkfifo", [join(dir, "pipe")]);
  const pipe = files.open("pipe");
  for (const bytes of [8, fileBytes])
    expect(await errorOf((done) => pipe.write(Buffer.alloc(bytes), 0, done))).toMatchObject({
      code: "ESPIPE",
    });
  expect(await errorOf((done) => pipe.sync(done))).toBeInstanceOf(Error);
  await new Promise<void>((resolve) => files.close(resolve));
});
