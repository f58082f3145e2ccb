import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import * as proto from "#proto";
import { OverlayBatch } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { decodeCommand, encodeCommand } from "./state/commands.ts";
import { emptyState } from "./state/state.ts";
import { loadState, Tables } from "./state/tables.ts";
import * as samples from "./testing/format-samples.ts";

/**
 * The bytes that released builds write. Add lines for new records. Change an existing line only to append an
 * optional field.
 */
interface Golden {
  readonly name: string;
  /** A message or a command, or the keys and values of rows. */
  readonly hex: readonly string[];
  /** The fewest leading fields that decode. The remaining fields are optional. */
  readonly required: number;
}

const lines = readFileSync(new URL("testing/formats.jsonl", import.meta.url), "utf8")
  .trim()
  .split("\n");
const golden = new Map(lines.map((line): Golden => JSON.parse(line)).map((entry) => [entry.name, entry]));

/** Makes values comparable: bytes become hex, and settings shrink to the one that the samples have. */
function plain(value: unknown): unknown {
  const replace = (_key: string, v: unknown): unknown => {
    if (v instanceof Uint8Array) return proto.hexOf(v);
    if (v instanceof Map || v instanceof Set) return [...v];
    return v instanceof Object && "split_bytes" in v ? { replicas: Reflect.get(v, "replicas") } : v;
  };
  return JSON.parse(JSON.stringify(value, replace));
}

function expectTolerance(
  fields: readonly unknown[],
  required: number,
  decode: (bytes: Uint8Array) => unknown,
): void {
  expect(decode(proto.encode([...fields, "from a newer build"]))).toEqual(decode(proto.encode(fields)));
  expect(() => decode(proto.encode(fields.slice(0, required)))).not.toThrow();
  if (required > 0)
    expect(() => decode(proto.encode(fields.slice(0, required - 1)))).toThrow(proto.ProtocolError);
}

function pin<T>(
  kind: string,
  values: readonly T[],
  encode: (value: T) => Uint8Array,
  decode: (bytes: Uint8Array) => T,
): void {
  it.each(values.map((value, i) => ({ name: `${kind} ${i}`, value })))("$name", ({ name, value }) => {
    const bytes = encode(value);
    const { hex, required } = golden.get(name)!;
    expect([proto.hexOf(bytes)]).toEqual(hex);
    expect(plain(decode(bytes))).toEqual(plain(value));
    expectTolerance(proto.decode(bytes) as unknown[], required, decode);
  });
}

describe("messages and commands keep their bytes and their optional fields", () => {
  const context = { expectedConfVersion: 3, replicas: [{ replicaId: 1, nodeId: 2 }] };
  const register = { routes: { term: 2, sequence: 9 }, settingsVersion: 4, supports: 5 };
  pin("conf context", [context], proto.confContextCodec.encode, proto.confContextCodec.decode);
  pin("node report", samples.nodeReports, proto.nodeReportCodec.encode, proto.nodeReportCodec.decode);
  pin("report reply", samples.reportReplies, proto.reportReplyCodec.encode, proto.reportReplyCodec.decode);
  pin("register request", [register], proto.registerRequestCodec.encode, proto.registerRequestCodec.decode);
  pin(
    "register reply",
    samples.registerReplies,
    proto.registerReplyCodec.encode,
    proto.registerReplyCodec.decode,
  );
  pin("join request", samples.joinRequests, proto.joinRequestCodec.encode, proto.joinRequestCodec.decode);
  pin("join reply", samples.joinReplies, proto.joinReplyCodec.encode, proto.joinReplyCodec.decode);
  pin("command", samples.commands, encodeCommand, decodeCommand);
});

function load(rows: readonly (readonly [Uint8Array, Uint8Array])[]): unknown {
  const engine = openMemory(new MemoryDisk());
  const tx = new OverlayBatch(engine);
  for (const [key, value] of rows) tx.put("meta", key, value);
  engine.write(tx.batch, { sync: true }, () => {});
  return plain(loadState(engine));
}

describe("rows keep their bytes and their optional fields", () => {
  it.each(Object.entries(samples.rows))("%s", (name, write) => {
    const rows: [Uint8Array, Uint8Array][] = [];
    const tables = new Tables(emptyState(), {
      put: (_family, key, value) => rows.push([key, value]),
      delete: () => {},
    });
    write(tables);
    const { hex, required } = golden.get(`row ${name}`)!;
    expect(rows.flat().map(proto.hexOf)).toEqual(hex);
    expect(load(rows)).toEqual(plain(tables.state));
    // These rows vary in length, so an extra field has a meaning.
    const variable = ["decisions", "keyspace", "keyspace, recovered", "keyspace, auto", "shard, retired"];
    if ([...variable, "keyspace, whole history"].includes(name)) return;
    const [key, value] = rows[0]!;
    expectTolerance(proto.decode(value) as unknown[], required, (bytes) => load([[key, bytes]]));
  });
});
