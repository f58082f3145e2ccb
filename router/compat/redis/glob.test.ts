import { expect, it } from "vitest";
import { fullPermissions } from "#router/http";
import { seededRandom } from "#runtime";
import { type DatabaseContext, databaseCommands } from "./database-commands.ts";
import { patternBytesMax, readGlob } from "./glob.ts";
import type { Reply } from "./reply.ts";

it("matches what the equivalent regular expression does, also beyond 32 and 64 parts", () => {
  const random = seededRandom("globs");
  const pieces = [
    ["a", "a", "a"],
    ["\\*", "\\*", "*"],
    ["?", ".", "b"],
    ["[^a]", "[^a]", "c"],
    ["[c-a]", "[a-c]", "b"],
  ] as const;
  const outcomes = new Set<boolean>();
  for (let round = 0; round < 300; round++) {
    const chosen: (readonly string[])[] = Array.from({ length: round % 70 }, () => pieces[random.below(5)]!);
    for (let stars = random.below(4); stars > 0; stars--)
      chosen.splice(random.below(chosen.length + 1), 0, ["*", ".*", "ab".slice(random.below(3))]);
    const [pattern = "", source = "", key = ""] = [0, 1, 2].map((i) => chosen.map((one) => one[i]).join(""));
    const glob = readGlob(Buffer.from(pattern));
    const at = random.below(key.length + 1);
    for (const text of [key, `${key}a`, `${key.slice(0, at)}a${key.slice(at + 1)}`]) {
      const matches = new RegExp(`^${source}$`).test(text);
      expect(glob.matches(Buffer.from(text)), `${pattern} ${text}`).toBe(matches);
      expect(!matches || text.startsWith(`${Buffer.from(glob.prefix)}`)).toBe(true);
      outcomes.add(matches);
    }
  }
  expect(outcomes.size).toBe(2);
});

it("starts no range at an escaped character, as Redis does", () => {
  const glob = readGlob(Buffer.from("[\\a-c]"));
  expect([..."abc-"].filter((key) => glob.matches(Buffer.from(key)))).toEqual([..."ac-"]);
});

it("rejects a pattern beyond its limit", () => {
  expect(readGlob(Buffer.alloc(patternBytesMax, "*")).matches(Buffer.from("a"))).toBe(true);
  expect(() => readGlob(Buffer.alloc(patternBytesMax + 1, "*"))).toThrow("limited to 16384 bytes");
});

it.each(["KEYS PATTERN", "SCAN 0 MATCH PATTERN"])("R136: %s matches costly keys in slices", (command) => {
  const wanted = Buffer.from(`${"a".repeat(3_999)}b`);
  const items = [...Array(9).fill({ key: Buffer.alloc(4_000, "a") }), { key: wanted }];
  const turns: (() => void)[] = [];
  const context = {
    router: { scan: (_: unknown, done: (page: unknown) => void) => done({ kind: "page", items }) },
    clock: { soon: (run: () => void) => turns.push(run) },
    database: 0,
    permissions: fullPermissions,
    isClosed: () => false,
    reserve: () => {},
  } as unknown as DatabaseContext;
  const args = command.replace("PATTERN", `*${"a".repeat(2_000)}b`).split(" ");
  let reply: Reply | undefined;
  databaseCommands[args[0]!]!.run(
    args.map((word) => Buffer.from(word)),
    context,
    (given) => {
      reply = given;
    },
  );
  for (const run of turns) run();
  expect(turns).toHaveLength(5);
  expect([reply].flat(2).at(-1)).toBe(wanted);
});
