import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import type { Browser } from "playwright-core";

const onPath = (process.env["PATH"] ?? "")
  .split(delimiter)
  .flatMap((folder) => ["chromium", "chromium-browser", "google-chrome"].map((name) => join(folder, name)));

/** `KVORUM_TEST_CHROMIUM`, or a browser on the PATH. Undefined if there is none. */
export const browserPath: string | undefined =
  process.env["KVORUM_TEST_CHROMIUM"] ?? onPath.find((path) => existsSync(path));

/** Starts a headless browser. @throws Error if none is installed */
export async function launchChromium(): Promise<Browser> {
  if (browserPath === undefined)
    throw new Error("Chromium was not found: install it, or set KVORUM_TEST_CHROMIUM to its path");
  const { chromium } = await import("playwright-core");
  return await chromium.launch({ executablePath: browserPath, args: ["--disable-gpu", "--disable-quic"] });
}
