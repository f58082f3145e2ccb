/**
 * The encoding of the transactions that requests become. A retry may cross an upgrade, and its fingerprint
 * must still match the record (R22), so never change an expected value.
 */
import { expect, it, onTestFinished } from "vitest";
import { emptyTxn, encodeTxn, type Txn } from "#proto";
import { httpFixtures } from "#router/http/fixture";
import { TxnBuilder } from "./consul/txn-builder.ts";
import { keyCommands } from "./redis/key-commands.ts";

const createFixture = httpFixtures(onTestFinished);
const hexOf = (txn: Txn): string => Buffer.from(encodeTxn(txn, (key) => key)).toString("hex");
const lease = "01234567-89ab-cdef-0123-456789abcdef";
const put = { key: "k", value: "v", content_type: "a/b" };

it.each<[request: string, hex: string, body?: object]>([
  ["PUT /v1/kv/k", "9490919601c4016bc40176b86170706c69636174696f6e2f6f637465742d73747265616dc0c090c3"],
  [
    "PUT /v1/kv/k?ttl=3650d",
    "9490919601c4016bc40176b86170706c69636174696f6e2f6f637465742d73747265616dcf000000496cebb800c090c3",
  ],
  [
    "PUT /v1/kv/k?keep_ttl=true",
    "9490919706c4016bc40176b86170706c69636174696f6e2f6f637465742d73747265616d9102c0c090c3",
  ],
  [
    `PUT /v1/kv/k?lease=${lease}`,
    "9490919801c4016bc40176b86170706c69636174696f6e2f6f637465742d73747265616dc0c0c4100123456789abcdef" +
      "0123456789abcdefc290c3",
  ],
  ["DELETE /v1/kv/k", "9490919303c4016bc090c3"],
  ["POST /v1/kv/k?touch=true&ttl=1s", "9490919405c4016bcd03e8c090c3"],
  ["POST /v1/kv/k?increment=2&ttl=1s", "9490919404c4016b02cd03e890c3"],
  [
    "POST /v1/batch",
    "9490919601c4016bc40176a3612f62cd03e8929104c090c3",
    { ops: [{ put: { ...put, ttl: "1s", if_revision: 4 } }] },
  ],
  [
    "POST /v1/txn",
    "9390919601c4016bc40176a3612f62c0c0919706c4016bc40176a3612f629102c0c0",
    { then: [{ put }], else: [{ put: { ...put, keep_ttl: true } }] },
  ],
  [
    "POST /v1/txn",
    "93919301c4016b04919405c4016bcd03e8c090",
    { if: [{ key: "k", revision: 4 }], then: [{ touch: { key: "k", ttl: "1s" } }] },
  ],
])("R22: the bytes of %s", async (request, hex, body) => {
  const fixture = createFixture();
  const [method, url] = request.split(" ") as ["PUT" | "POST" | "DELETE", string];
  const headers = { host: "localhost", "idempotency-key": "x" };
  const payload = method === "PUT" ? "v" : body;
  await fixture.server.inject({ method, url, headers, ...(payload && { payload }) });
  expect(hexOf(fixture.txns[0]!.txn)).toBe(hex);
});

it.each([
  ["SET k v", "9390919601c4016bc40176b86170706c69636174696f6e2f6f637465742d73747265616dc0c090"],
  [
    "SET k v NX EX 1",
    "9390919601c4016bc40176b86170706c69636174696f6e2f6f637465742d73747265616dcd03e892c0a3616e7990",
  ],
  [
    "SET k v EX 315360001",
    "9390919706c4016bc40176b86170706c69636174696f6e2f6f637465742d73747265616d9203cf000000496cebbbe8c0" +
      "c090",
  ],
  [
    "SET k v KEEPTTL XX",
    "9390919706c4016bc40176b86170706c69636174696f6e2f6f637465742d73747265616d910292a3616e79c0c090",
  ],
  ["SET k v PXAT 9", "9390919706c4016bc40176b86170706c69636174696f6e2f6f637465742d73747265616d920409c0c090"],
  [
    "SET k v IFEQ w",
    "9390919706c4016bc40176b86170706c69636174696f6e2f6f637465742d73747265616d9101c092c40177c390",
  ],
  [
    "SET k v IFNE w PX 9",
    "9390919706c4016bc40176b86170706c69636174696f6e2f6f637465742d73747265616d920309c092c40177c290",
  ],
  ["DELIFEQ k w", "9390919706c4016bc400a0920400c092c40177c390"],
  ["DELEX k IFNE w", "9390919706c4016bc400a0920400c092c40177c290"],
  ["EXPIRE k 1", "9390919405c4016bcd03e8c090"],
  ["EXPIRE k 315360001", "9390919508c4016b9203cf000000496cebbbe8c0c090"],
  ["EXPIRE k 0", "9390919508c4016b920400c0c090"],
  ["EXPIRE k 1 NX", "9390919508c4016b9203cd03e8c2c090"],
  ["EXPIRE k 1 GT", "9390919508c4016b9203cd03e8c0a56c6174657290"],
  ["PERSIST k", "9390919508c4016b9101c3c090"],
  ["GETEX k EX 1", "9390929202c4016b9508c4016b9203cd03e8c0c090"],
  ["GETEX k PERSIST", "9390929202c4016b9508c4016b9101c3c090"],
])("R11: the bytes of the operations of Redis's %s", (line, hex) => {
  const args = line.split(" ").map((word) => Buffer.from(word));
  const name = String(args[0]);
  const work = keyCommands[name]!.work(args, { name, valueBytesMax: 9, wallMs: () => 0 });
  expect(hexOf({ ...emptyTxn, then: work.ops })).toBe(hex);
});

it.each([
  ["set", "9390919706c4016bc40176b86170706c69636174696f6e2f6f637465742d73747265616d9102c0c090"],
  [
    "lock",
    "9390919801c4016bc40176d9216170706c69636174696f6e2f6f637465742d73747265616d3b206c6f636b733d31c0c0" +
      "c4100123456789abcdef0123456789abcdefc390",
  ],
] as const)("R11: the bytes of the operation of Consul's %s", (verb, hex) => {
  const behaviors = new Map([[lease, "release" as const]]);
  const builder = new TxnBuilder([], { live: new Set([lease]), behaviors, delayed: new Set() });
  builder.add({ verb, key: Buffer.from("k"), value: Buffer.from("v"), flags: 0n, session: lease }, 0);
  expect(hexOf({ ...builder.build(), if: [] })).toBe(hex);
});
