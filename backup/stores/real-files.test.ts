// test project: system
import { existsSync, readdirSync, readFileSync, readlinkSync } from "node:fs";
import { expect, it } from "vitest";
import { realTemporaryFiles } from "./real-files.ts";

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
