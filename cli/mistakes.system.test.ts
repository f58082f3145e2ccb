import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { checkAmbiguity } from "./args/ambiguity.ts";
import { parseArguments } from "./args/parse.ts";
import { environmentName, resolve } from "./args/setting.ts";
import type { Command } from "./command.ts";
import { commands } from "./commands/catalog.ts";
import { CliFixture, type Given } from "./testing/fixture.ts";

/** Parses a command line as `run` does, but does not run the command. @returns the warnings */
function check(command: Command, words: readonly string[]): readonly string[] {
  const parsed = parseArguments([command.name, ...words], commands);
  if (parsed.kind !== "run") return expect.unreachable();
  const sources = { flags: parsed.flags, environment: {} };
  const warnings = checkAmbiguity(command, sources);
  resolve(command.settings, sources, []);
  return warnings;
}

/** A new command must be added to one of these lists. */
const changingKeys = "put del undo incr touch batch txn lock import restore queues rebuild".split(" ");
const others = [
  ...["standby", "promote", "open", "archives", "tokens", "certs", "audit", "top"],
  ..."dev node host router init nats-config get scan count history watch leases export snapshots backup status nodes shards".split(
    " ",
  ),
  ..."keyspaces operations rebalance compact config locate why recover scrub salvage demo bench doctor version completion".split(
    " ",
  ),
];
/** An empty one of these selects no more than its absence would, or is the value that is meant. */
const mayBeEmpty = ["prefix", "start", "end", "labels", "token"];

it("every command is classified, and those that change keys declare their targets", () => {
  expect(commands.map(({ name }) => name).sort()).toEqual([...changingKeys, ...others].sort());
  expect(commands.filter(({ targets }) => targets !== undefined).map(({ name }) => name)).toEqual(
    changingKeys,
  );
});

it("no command takes the empty variable of a target for unset", () => {
  for (const command of commands)
    for (const { flag } of command.targets ?? []) {
      const environment = { [environmentName(flag)]: "" };
      expect(() => checkAmbiguity(command, { flags: new Map(), environment }), flag).toThrow("is empty");
    }
});

describe.each(commands.map((command) => [command.name, command] as const))("%s", (_, command) => {
  const required = command.args.filter((arg) => arg.startsWith("<")).map(() => "x");
  const valued = command.settings.filter(({ value }) => value !== undefined);

  it("rejects an empty or missing value of a flag, and an empty argument", () => {
    for (const { flag } of valued) {
      if (!mayBeEmpty.includes(flag))
        expect(() => check(command, [...required, `--${flag}`, ""]), flag).toThrow(`--${flag}: expected`);
      expect(() => check(command, [...required, `--${flag}`, "--config=x"]), flag).toThrow("needs a value");
    }
    for (const [at, arg] of command.args.entries()) {
      const words = command.args.map((_, i) => (i === at ? "" : "x"));
      if (arg === "[value]") expect(check(command, words)).toEqual([]);
      else expect(() => check(command, words), arg).toThrow(`${arg} is empty`);
    }
  });

  it("never drops a value of a repeated flag silently", () => {
    for (const setting of valued.filter(({ repeats }) => !repeats)) {
      const twice = (...texts: string[]) =>
        checkAmbiguity(command, { flags: new Map([[setting.flag, texts]]), environment: {} });
      expect(twice("a", "a")).toEqual([]);
      if (command.targets?.includes(setting))
        expect(() => twice("a", "b")).toThrow(`--${setting.flag} is given`);
      else expect(twice("a", "b")).toEqual([expect.stringContaining(`--${setting.flag} is given`)]);
    }
  });
});

describe("against a server", () => {
  let fixture: CliFixture;
  beforeAll(async () => {
    fixture = await CliFixture.open();
    fixture.respond = () => ({ body: '{"deleted":1,"cursor":null,"revision":1}' });
  });
  afterAll(() => fixture.close());
  beforeEach(() => void fixture.requests.splice(0));
  const kvorum = (line: string, given?: Given) =>
    fixture.kvorum(
      line.split(" ").map((word) => word.replace('""', "")),
      given,
    );

  it.each<[string, string, Given?]>([
    ['del --prefix "" --yes', "--all"],
    ["del --prefix= --yes", "--all"],
    ['del --prefix ""', "--all", { answer: "y" }],
    ['del --prefix a/ --prefix "" --yes', "more than once"],
    ["del --prefix a/ --keyspace a --keyspace b --yes", "more than once"],
    ["del --yes --prefix --keyspace=a", "needs a value"],
    ['del --all --prefix "" --yes', "not both"],
    ["del --all k --yes", "not both"],
    ["del --yes", "key"],
    ["del --yes", "KVORUM_PREFIX", { environment: { KVORUM_PREFIX: "" } }],
    ["del --yes", "command line", { environment: { KVORUM_ALL: "1" } }],
    ["del --yes --config c", "command line", { files: { c: '{"all":true}' } }],
    ["del --yes --config c", "--all", { files: { c: '{"prefix":""}' } }],
    ["del --all --yes", "KVORUM_KEYSPACE", { environment: { KVORUM_KEYSPACE: "" } }],
    ["del --prefix a/ --yes", "KVORUM_KEYSPACE is empty", { environment: { KVORUM_KEYSPACE: "" } }],
    ["export", "KVORUM_KEYSPACE is empty", { environment: { KVORUM_KEYSPACE: "" } }],
    ["keyspaces rm a --yes", "KVORUM_URL is empty", { environment: { KVORUM_URL: "" } }],
    ["put k v", "KVORUM_CONFIG is empty", { environment: { KVORUM_CONFIG: "" } }],
    ["rebalance", "KVORUM_DRY_RUN is empty", { environment: { KVORUM_DRY_RUN: "" } }],
    ["backup -", "KEY_FILE is empty", { environment: { KVORUM_ENCRYPTION_KEY_FILE: "" } }],
    [
      "del k --config c",
      "KVORUM_TOKEN is empty",
      { environment: { KVORUM_TOKEN: "" }, files: { c: '{"token":"admin"}' } },
    ],
    ["put k", "standard input is empty"],
    ['undo --prefix "" --since 1h --yes', "--all"],
    ['undo --start "" --end b --since 1h --yes', "is empty"],
    ["undo k --prefix a --since 1h --yes", "exactly one"],
    ["undo --since 1h --yes", "exactly one"],
    ["undo --since 1h --yes", "command line", { environment: { KVORUM_ALL: "1" } }],
    ["undo --prefix a --yes", "--since"],
    ["undo --prefix a --since 1772366400 --yes", "microseconds"],
    ['del k --if-revision ""', "--if-revision"],
    ["del k --id --if-revision=7", "needs a value"],
    ["put k v --content-type --if-absent", "needs a value"],
    ["put k v --ttl 1h --ttl 1s", "more than once"],
    ['keyspaces rm "" --yes', "is empty"],
    ["keyspaces constructor", "unknown action"],
    ['restore ""', "is empty"],
    ["lock -- true", "<name> is missing"],
    ["lock k", "give the command after --"],
    ['lock k -- ""', "give the command after --"],
    ["lock k --ttl 2s -- true", "at least 3s"],
    ["lock k --max-wait 5 -- true", "--max-wait: expected a duration"],
  ])("%s sends nothing", async (line, names, given) => {
    expect(await kvorum(line, given)).toMatchObject({ code: 2, err: expect.stringContaining(names) });
    expect(fixture.requests).toEqual([]);
  });

  it("del --all sends only the dry run that shows whether it could be undone", async () => {
    expect(await kvorum("del --all")).toMatchObject({ code: 2, err: expect.stringContaining("--yes") });
    expect(fixture.requests.map(({ url }) => url)).toEqual([
      expect.stringMatching(/^\/v1\/undo.*dry_run=true/),
    ]);
  });

  it.each<[string, string, Given?]>([
    ['put k ""', ""],
    ["put k v --id=--if-absent", ""],
    ["put k v --id --other", ""],
    ["del k --keyspace a --keyspace a", ""],
    [
      "del k --token first --token second",
      "kvorum: warning: --token is given more than once; the last value counts\n",
    ],
    ["del k --keyspace a", "", { environment: { KVORUM_KEYSPACE: "" } }],
    ["del k", "", { environment: { KVORUM_TOKEN: "", KVORUM_TIMEOUT: "" } }],
  ])("%s is sent", async (line, err, given) => {
    expect(await kvorum(line, given)).toMatchObject({ code: 0, err });
    expect(fixture.requests).toHaveLength(1);
  });
});
