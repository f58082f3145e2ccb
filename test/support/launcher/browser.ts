import { readFileSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { browserPath } from "./chromium.ts";
import { ManagedProcess } from "./processes.ts";
import { root } from "./root.ts";

export interface PageOptions {
  /** For the browser's profile. */
  readonly folder: string;
  /** Returns a module that imports the client as `/client/mod.js` and finally calls `tell(result)`. */
  readonly script: (origin: string) => string | Promise<string>;
}

/** Opens a page in a headless browser. @returns the result that the page reports */
export async function runPage({ folder, script }: PageOptions): Promise<unknown> {
  let answer: (told: unknown) => void = () => {};
  const told = new Promise<unknown>((resolve) => {
    answer = resolve;
  });
  let code = "";
  const server = createServer((request, response) => void serve(request, response));
  async function serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { url = "/" } = request;
    if (url === "/told") {
      const parts: Buffer[] = [];
      for await (const part of request) parts.push(part);
      answer(JSON.parse(Buffer.concat(parts).toString()));
      response.end();
    } else if (url.startsWith("/client/")) {
      response.setHeader("content-type", "text/javascript");
      response.end(readFileSync(join(root, "dist", url)));
    } else {
      response.setHeader("content-type", "text/html");
      response.end(`<script type="module">${telling}${code}</script>`);
    }
  }
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  code = await script(origin);
  const browser = new ManagedProcess({
    command: [browserPath ?? "", ...flags, `--user-data-dir=${join(folder, "browser")}`, origin],
    logPath: join(folder, "browser.log"),
  });
  try {
    const ended = browser.exited.then(() => Promise.reject(new Error("the browser exited unexpectedly")));
    return await Promise.race([told, ended]);
  } finally {
    await browser.kill();
    server.closeAllConnections();
    server.close();
  }
}

const flags = [
  "--headless=new",
  "--no-sandbox",
  "--disable-gpu",
  "--no-first-run",
  "--disable-dev-shm-usage",
];

const telling = `
const tell = (result) => fetch("/told", { method: "POST", body: JSON.stringify(result) });
addEventListener("error", ({ message }) => tell({ message }));
addEventListener("unhandledrejection", ({ reason }) => tell({ message: String(reason) }));
`;
