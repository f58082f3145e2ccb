import { expect, it } from "vitest";
import { isName } from "#proto";
import { commands } from "../commands/catalog.ts";
import { keyspace, url } from "./flags.ts";
import { parseArguments } from "./parse.ts";
import { resolve, type Sources, UsageError } from "./setting.ts";

it.each([
  { line: "get k", args: ["k"] },
  { line: "get --json k --url a --url=b=c", args: ["k"], flags: { json: ["true"], url: ["a", "b=c"] } },
  { line: "incr k -5", args: ["k", "-5"] },
  { line: "put k -", args: ["k", "-"] },
  { line: "put --ttl -x -- -k --json", args: ["-k", "--json"], flags: { ttl: ["-x"] } },
  { line: "rebalance --no-wait --json=false", args: [], flags: { wait: ["false"], json: ["false"] } },
  { line: "config set a=1 b=2 c=3", args: ["set", "a=1", "b=2", "c=3"] },
  { line: "watch k -- sh --json -- x", args: ["k"], passed: ["sh", "--json", "--", "x"] },
])("reads $line", ({ line, args, flags = {}, passed = [] }) => {
  const parsed = parseArguments(line.split(" "), commands);
  expect(parsed).toMatchObject({ kind: "run", args, passed });
  expect(parsed.kind === "run" && Object.fromEntries(parsed.flags)).toEqual(flags);
});

it.each([
  "get k --nope",
  "get k -j",
  "get k --no-url",
  "get k --no-json=true",
  "get k --url",
  "get",
  "get k l",
  "gett k",
  "--json get k",
  "constructor",
])("rejects %s", (line) => {
  expect(() => parseArguments(line.split(" "), commands)).toThrow(UsageError);
});

it.each([
  { given: "localhost:7401", want: ["http://localhost:7401"] },
  { given: "a:1,https://b:2, c", want: ["http://a:1", "https://b:2", "http://c"] },
])("a URL needs no scheme: $given", ({ given, want }) => {
  expect(resolve([url], { flags: new Map([["url", [given]]]), environment: {} }, []).get(url)).toEqual(want);
});

it("a word that starts with a dash and a digit is an argument, or the value of a flag", () => {
  expect(parseArguments(["put", "-1-a", "--content-type", "-2", "-1e-5", "--json"], commands)).toMatchObject({
    args: ["-1-a", "-1e-5"],
    flags: new Map([
      ["content-type", ["-2"]],
      ["json", ["true"]],
    ]),
  });
});

it("help is also a command", () => {
  expect(parseArguments(["help"], commands)).toEqual({ kind: "help" });
  const command = commands.find(({ name }) => name === "get");
  expect(parseArguments(["help", "get"], commands)).toEqual({ kind: "help", command });
  expect(() => parseArguments(["help", "gett"], commands)).toThrow("gett");
});

it("the name rule matches that of proto", () => {
  const taken = (name: string): boolean => {
    const sources: Sources = { flags: new Map([["keyspace", [name]]]), environment: {} };
    try {
      return resolve([keyspace], sources, []).get(keyspace) === name;
    } catch {
      return false;
    }
  };
  const names = ["a", "0", "a-b_c", "-a", "_", "A", "ä", "a b", "a\n", "", "a".repeat(63), "a".repeat(64)];
  expect(names.map(taken)).toEqual(names.map(isName));
});
