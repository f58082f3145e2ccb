import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { type Command, CommandReader } from "./command-reader.ts";

const limit = 10_000;

/** Returns each command's arguments as Latin-1 strings, followed by the error that ended parsing, if any. */
function read(reader: CommandReader, ...chunks: readonly (string | Buffer)[]): unknown[] {
  const found: unknown[] = [];
  try {
    for (const chunk of chunks) {
      reader.push(typeof chunk === "string" ? Buffer.from(chunk, "latin1") : chunk);
      for (let next = reader.next(); next !== undefined; next = reader.next()) found.push(textsOf(next));
    }
  } catch (error) {
    found.push(error instanceof Error ? error.message : error);
  }
  return found;
}

function textsOf({ args, isTooLarge }: Command): unknown {
  const texts = args.map((arg) => arg.toString("latin1"));
  return isTooLarge ? { tooLarge: texts } : texts;
}

const reader = (): CommandReader =>
  new CommandReader(
    () => limit,
    () => limit,
  );

function encoded(args: readonly Uint8Array[]): Buffer {
  const parts = args.flatMap((arg) => [Buffer.from(`$${arg.length}\r\n`), arg, Buffer.from("\r\n")]);
  return Buffer.concat([Buffer.from(`*${args.length}\r\n`), ...parts]);
}

const argument = fc.uint8Array({ maxLength: 30 });
const array = fc.array(argument, { minLength: 1, maxLength: 5 }).map((args) => ({
  bytes: encoded(args),
  texts: args.map((arg) => Buffer.from(arg).toString("latin1")),
}));
const line = fc.array(fc.stringMatching(/^[A-Za-z0-9:]{1,9}$/), { maxLength: 4 }).map((texts) => ({
  bytes: Buffer.from(`${texts.join("  ")}\r\n`),
  texts,
}));

it("parses the same commands however the input is split", async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.oneof(array, line)),
      fc.iterator(fc.integer({ min: 1, max: 20 }), { minLength: Number.POSITIVE_INFINITY }),
      (all, cuts) => {
        const bytes = Buffer.concat(all.map((one) => one.bytes));
        const chunks: Buffer[] = [];
        for (let at = 0; at < bytes.length;) {
          const end = at + Number(cuts.next().value);
          chunks.push(bytes.subarray(at, end));
          at = end;
        }
        const wanted = all.flatMap(({ texts }) => (texts.length === 0 ? [] : [texts]));
        expect(read(reader(), ...chunks)).toEqual(wanted);
        expect(read(reader(), bytes)).toEqual(wanted);
      },
    ),
  );
});

it("arbitrary input yields commands or an error, within the memory limits", async () => {
  const pieces = fc.oneof(
    fc.uint8Array({ maxLength: 9 }).map((bytes) => Buffer.from(bytes)),
    fc
      .constantFrom("*1\r\n", "*3\r\n", "$3\r\n", "$99999\r\n", "\r\n", "*-1\r\n", "abc\r\n", '"')
      .map((t) => Buffer.from(t)),
  );
  await fc.assert(
    fc.property(fc.array(pieces, { maxLength: 40 }), (chunks) => {
      const one = reader();
      const [split, whole] = [read(one, ...chunks), read(reader(), Buffer.concat(chunks))];
      expect(split).toEqual(whole);
      expect(one.heldBytes).toBeLessThanOrEqual(limit + 64 * 1024);
    }),
  );
});

describe("limits", () => {
  it.each([
    ["*x\r\n", "invalid multibulk length"],
    ["*1048577\r\n", "invalid multibulk length"],
    ["*99999999999999999999\r\n", "invalid multibulk length"],
    ["*1\r\n$-1\r\n", "invalid bulk length"],
    ["*1\r\n$536870913\r\n", "invalid bulk length"],
    ["*1\r\nabc\r\n", "expected '$', got 'a'"],
    ['get "a\r\n', "unbalanced quotes in request"],
    ["a".repeat(70_000), "too big inline request"],
  ])("%.30j is rejected as in Redis", (text, why) => {
    expect(read(reader(), text)).toEqual([`ERR Protocol error: ${why}`]);
  });

  it("R41: an announced length allocates no memory", () => {
    const one = reader();
    read(one, "*1048576\r\n$536870912\r\nabc");
    expect(one.heldBytes).toBeLessThan(100);
  });

  it("a command that is too long is discarded as it arrives, and the next one is read", () => {
    const one = reader();
    const value = "v".repeat(limit);
    expect(read(one, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n", `$${limit * 9}\r\n`)).toEqual([]);
    for (let i = 0; i < 9; i++) expect(read(one, value)).toEqual([]);
    expect(one.heldBytes).toBe(0);
    expect(read(one, "\r\nPING\r\n")).toEqual([{ tooLarge: ["SET"] }, ["PING"]]);
  });

  it("counts the overhead of many small arguments", () => {
    const many = `*${limit / 10}\r\n${"$0\r\n\r\n".repeat(limit / 10)}`;
    expect(read(reader(), many)).toEqual([{ tooLarge: [""] }]);
  });
});

it.each([
  ["set a b", ["set", "a", "b"]],
  ["  set \"a b\\n\\x01\\\"\" 'c\\'d\\n'  ", ["set", 'a b\n\x01"', "c'd\\n"]],
  ['set ""', ["set", ""]],
])("the inline command %j is %j", (text, args) => {
  expect(read(reader(), `${text}\r\n`)).toEqual([args]);
});

it("R41: reports all memory that an incomplete command retains, and none for an idle client", () => {
  const one = reader();
  const pings = "PING\r\n".repeat(5_000);
  read(one, `${pings}*2\r\n$3\r\nGET\r\n$1\r\n`);
  expect(one.heldBytes).toBeGreaterThan(pings.length);
  read(one, "a\r\n");
  expect(one.heldBytes).toBe(0);
  read(one, `${pings}PIN`);
  expect(one.heldBytes).toBeGreaterThan(pings.length);
  read(one, "G\r\n");
  expect(one.heldBytes).toBe(0);
});
