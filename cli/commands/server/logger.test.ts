import { expect, it } from "vitest";
import { prettyLine, stderrLogger } from "./logger.ts";

it("a field of a message does not replace the name of the process that logs it", () => {
  const lines: string[] = [];
  const logger = stderrLogger({ level: "info", pretty: false, fields: { node: "n1" } }, (line) =>
    lines.push(line),
  );
  logger.info({ node: 2, why: "silent" }, "peer node is suspected to be down");
  expect(lines.map((line) => JSON.parse(line))).toMatchObject([{ node: "n1", peer_node: 2, why: "silent" }]);
});

it.each(["err", "error"])("an error in the field %s keeps its message", (field) => {
  const lines: string[] = [];
  const logger = stderrLogger({ level: "info", pretty: false, fields: {} }, (line) => lines.push(line));
  logger.error({ [field]: new Error("No space left") }, "a write failed");
  expect(lines.map((line) => JSON.parse(line))).toMatchObject([{ [field]: { message: "No space left" } }]);
});

it("a pretty line has the time, the level, the message and the fields", () => {
  const line = {
    level: "warn",
    time: Date.UTC(2026, 0, 2, 3, 4, 5, 6),
    msg: "peer is silent",
    node: "n1",
    peers: [2, 3],
  };
  expect(prettyLine(JSON.stringify(line))).toBe("03:04:05.006 WARN  peer is silent node=n1 peers=[2,3]\n");
});

it("an error is shown with its stack", () => {
  const line = {
    level: "error",
    time: 0,
    msg: "failed",
    err: { type: "Error", message: "no", stack: "Error: no\n  at x" },
  };
  expect(prettyLine(JSON.stringify(line))).toContain("err=Error: no\n  at x");
});

it("the bounds of a shard are logged as text, at any depth", () => {
  const lines: string[] = [];
  const logger = stderrLogger({ level: "info", pretty: false, fields: {} }, (line) => lines.push(line));
  const shard = { start: new TextEncoder().encode("users/"), end: Buffer.from([0x75, 0xff, 10]) };
  logger.info({ outcome: { shards: [shard] } }, "proposed a split");
  expect(JSON.parse(lines[0]!).outcome).toEqual({ shards: [{ start: "users/", end: "u\\xff\\x0a" }] });
});
