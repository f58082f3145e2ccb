import { existsSync, readdirSync, readFileSync, readlinkSync, realpathSync } from "node:fs";
import { open } from "node:fs/promises";
import { expect, it, onTestFinished, vi } from "vitest";
import { realFiles, realTemporaryFiles } from "./real-files.ts";

const descriptors = "/proc/self/fd";

it.runIf(existsSync(descriptors))("a temporary file leaves no plain text on the disk (R96)", async () => {
  const file = await realTemporaryFiles.open();
  const text = "a secret välue\n".repeat(5_000);
  await file.append(text);
  await file.append("more");
  const paths = readdirSync(descriptors).map((name) => `${descriptors}/${name}`);
  const own = paths.filter((path) => existsSync(path) && readlinkSync(path).includes("kvorum-input-"));
  const stored = Buffer.concat(own.map((path) => readFileSync(path)));
  expect(stored.length).toBeGreaterThan(text.length);
  expect(stored.includes("secret")).toBe(false);
  for (const _ of ["first", "second"]) {
    const chunks: Uint8Array[] = [];
    for await (const chunk of file.chunks()) chunks.push(chunk);
    expect(String(Buffer.concat(chunks))).toBe(`${text}more`);
  }
  await file.close();
});

it.runIf(existsSync(descriptors))("syncs every name of a backup, so that a power loss keeps it", async () => {
  const root = realpathSync(await realFiles.createTemporaryFolder());
  onTestFinished(() => realFiles.remove(root));
  const handle = await open(root);
  await handle.close();
  const prototype = Object.getPrototypeOf(handle);
  const { sync } = prototype;
  const synced: string[] = [];
  const spy = vi.spyOn(prototype, "sync").mockImplementation(function (this: typeof handle) {
    synced.push(readlinkSync(`${descriptors}/${this.fd}`).replace(root, "."));
    return sync.call(this);
  });
  onTestFinished(() => spy.mockRestore());

  await realFiles.createFolder(`${root}/backup/default/`);
  expect(synced.splice(0)).toEqual(["./backup", "."]);
  await realFiles.write(`${root}/backup/default/part.unfinished`, ["row"]);
  await realFiles.rename(`${root}/backup/default/part.unfinished`, `${root}/backup/default/part`);
  expect(synced).toEqual(["./backup/default/part.unfinished", "./backup/default"]);
});
