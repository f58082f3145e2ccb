import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { MessageChannel } from "node:worker_threads";
import { expect, it, onTestFinished } from "vitest";
import { BlockWriter, parseBlock } from "../rows/block.ts";
import { commitAttemptsMax, RocksDatabase } from "./rocks-database.ts";
import { serveIngests } from "./rocks-ingest-program.ts";
import { joinDatabase } from "./shared-database.ts";

it("frees its copy of a block once the rows are stored", async () => {
  const root = mkdtempSync(join(tmpdir(), "kvorum-ingest-"));
  const db = new RocksDatabase(root, 2 ** 25);
  const setup = { role: "ingester", ...db.sharing, commitAttemptsMax, link: db.chain.ingestLink } as const;
  const { port1: main, port2: thread } = new MessageChannel();
  serveIngests(thread, joinDatabase(setup), setup);
  onTestFinished(async () => {
    main.postMessage({ kind: "stop" });
    await once(main, "close");
    db.close();
    rmSync(root, { recursive: true });
  });
  const [key, value] = [Buffer.from("key"), randomBytes(100_000)];
  const writer = new BlockWriter();
  for (const field of [key, value]) writer.add(field, field.length);
  const block = writer.finish("data");

  main.postMessage({ kind: "put", ...parseBlock(block) });
  const [[request], [response]] = await Promise.all([once(thread, "message"), once(main, "message")]);

  expect(response).toEqual({ links: setup.link.number + 1 });
  expect(value.equals(db.columns.data.get(key)!)).toBe(true);
  expect(request.block.buffer.byteLength).toBe(0);
  expect(block.length).toBeGreaterThan(value.length);
});
