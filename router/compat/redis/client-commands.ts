import { hasSecretForm, latin1Of } from "#proto";
import { Problem } from "#router/http";
import type { Clock } from "#runtime";
import type { ClientState } from "./client-state.ts";
import { type Arguments, type CommandSpec, nameOf, noKeys, noValue } from "./command.ts";
import { databasesCount } from "./databases.ts";
import { checkPatternBytes, readGlob } from "./glob.ts";
import { bulk, ok, type Reply, ReplyError, syntaxError } from "./reply.ts";
import { wrongArity } from "./string-commands.ts";

/** The Redis version to report. Clients use it for feature detection. */
export const redisVersion = "7.4.0";

const wrongPassword = "WRONGPASS invalid username-password pair or user is disabled.";

export interface ClientContext {
  readonly client: ClientState;
  /** Whether authentication is enabled. */
  readonly requiresAuth: boolean;
  /** Called for each failed authentication. */
  readonly onRejected: () => void;
  readonly version: string;
  readonly clock: Pick<Clock, "wallMicros">;
  /** All supported commands. */
  readonly commands: ReadonlyMap<string, CommandSpec>;
}

/** A command about the connection or the server. It executes at once, regardless of commands in flight. */
export interface ClientCommand extends CommandSpec {
  /** The command is allowed before authentication. */
  readonly allowsAnonymous?: true;
  /** @throws ReplyError */
  reply(args: Arguments, context: ClientContext): Reply;
}

export const timeCommand: ClientCommand = plain(1, (_, { clock }) => timeReply(clock.wallMicros()));

export const clientCommands: Readonly<Record<string, ClientCommand>> = {
  PING: plain(-1, ([, message, ...more]) => {
    if (more.length > 0) throw new ReplyError("ERR wrong number of arguments for 'ping' command");
    return message ?? "PONG";
  }),
  ECHO: plain(2, ([, message]) => message ?? null),
  HELLO: { ...plain(-1, hello), allowsAnonymous: true },
  AUTH: { ...plain(-2, auth), allowsAnonymous: true },
  CLIENT: {
    ...plain(-2, clientInfo),
    subcommands: {
      ID: 2,
      GETNAME: 2,
      SETNAME: 3,
      SETINFO: 4,
      "NO-EVICT": 3,
      "NO-TOUCH": 3,
      INFO: 2,
      LIST: -2,
    },
  },
  COMMAND: { ...plain(-1, commandInfo), subcommands: { COUNT: 2, LIST: -2, INFO: -2, DOCS: -2 } },
  CONFIG: { ...plain(-2, config), subcommands: { GET: -3 } },
  // Functions are not supported, so there is nothing to flush.
  FUNCTION: { ...plain(-2, () => ok), subcommands: { FLUSH: -2 } },
  INFO: plain(-1, ([, ...sections], context) => bulk(info(sections.map(nameOf), context))),
  TIME: timeCommand,
};

export function timeReply(wallMicros: number): Reply {
  return [bulk(`${Math.floor(wallMicros / 1e6)}`), bulk(`${Math.floor(wallMicros % 1e6)}`)];
}

function plain(arity: number, reply: ClientCommand["reply"]): ClientCommand {
  return { arity, flags: ["fast", "loading", "stale"], keys: noKeys, reply };
}

/**
 * Checks the number of arguments, and the subcommand if the command has any.
 * @throws ReplyError
 */
export function checkArity(name: string, { arity, subcommands }: CommandSpec, args: Arguments): void {
  if (!hasArity(args, arity)) throw wrongArity(name.toLowerCase());
  const word = args[1]?.subarray(0, 128);
  if (subcommands === undefined || word === undefined) return;
  const ownArity = subcommands[nameOf(word)];
  if (ownArity === undefined)
    throw new ReplyError(`ERR unknown subcommand '${latin1Of(word)}'. Try ${name} HELP.`);
  if (!hasArity(args, ownArity)) throw wrongArity(`${name}|${nameOf(word)}`.toLowerCase());
}

function hasArity({ length }: Arguments, arity: number): boolean {
  return arity < 0 ? length >= -arity : length === arity;
}

/**
 * `AUTH [user] token`. With tokens, the user name is ignored. Without, there is only the user `default`,
 * which accepts any password, as in Redis; but a stored token's secret is always checked.
 */
function auth([, ...words]: Arguments, { client, requiresAuth, onRejected }: ClientContext): Reply {
  if (words.length > 2) throw syntaxError();
  const token = latin1Of(words.at(-1) ?? noValue);
  const isChecked = requiresAuth || hasSecretForm(token);
  if (!isChecked && words.length === 1)
    // Clients recognise this exact text and continue.
    throw new ReplyError(
      "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?",
    );
  if (!isChecked && latin1Of(words[0] ?? noValue) !== "default") throw new ReplyError(wrongPassword);
  try {
    client.authenticate(token);
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    if (error.code === "unavailable") throw new ReplyError(`CLUSTERDOWN ${error.message}`);
    onRejected();
    throw new ReplyError(wrongPassword);
  }
  return ok;
}

/** `HELLO [2|3 [AUTH user token] [SETNAME name]]` */
function hello([, version, ...options]: Arguments, context: ClientContext): Reply {
  const { client } = context;
  const protocol = version === undefined ? client.protocol : versionIn(version);
  if (protocol !== 2 && protocol !== 3) throw new ReplyError("NOPROTO unsupported protocol version");
  let name: Uint8Array | undefined;
  for (let i = 0; i < options.length; i++) {
    const word = options[i] ?? noValue;
    const option = nameOf(word);
    if (option === "AUTH" && i + 2 < options.length) {
      auth(options.slice(i, i + 3), context);
      i += 2;
    } else if (option === "SETNAME" && i + 1 < options.length) name = options[++i];
    else throw new ReplyError(`ERR Syntax error in HELLO option '${latin1Of(word.subarray(0, 128))}'`);
  }
  if (client.permissions === undefined)
    throw new ReplyError(
      "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time",
    );
  if (name !== undefined) client.name = readName(name);
  client.protocol = protocol;
  return new Map<string, Reply>([
    ["server", bulk("redis")],
    ["version", bulk(redisVersion)],
    ["proto", protocol],
    ["id", client.id],
    ["mode", bulk("standalone")],
    ["role", bulk("master")],
    ["modules", []],
  ]);
}

function versionIn(argument: Uint8Array): number {
  const text = latin1Of(argument.subarray(0, 9));
  if (/^-?\d+$/.test(text)) return Number(text);
  throw new ReplyError("ERR Protocol version is not an integer or out of range");
}

function readName(name: Uint8Array): string {
  const text = latin1Of(name);
  if (/^[!-~]{0,128}$/.test(text)) return text;
  throw new ReplyError("ERR Client names cannot contain spaces, newlines or special characters.");
}

function clientInfo([, subcommand, first]: Arguments, { client }: ClientContext): Reply {
  switch (nameOf(subcommand)) {
    case "ID":
      return client.id;
    case "GETNAME":
      return client.name === "" ? null : bulk(client.name);
    case "SETNAME":
      client.name = readName(first ?? noValue);
      return ok;
    case "INFO":
    case "LIST":
      return bulk(`id=${client.id} name=${client.name} db=${client.database} resp=${client.protocol}\n`);
    default:
      // Accepted and ignored: the name of the client library, and eviction hints.
      return ok;
  }
}

function commandInfo([, subcommand, ...names]: Arguments, { commands }: ClientContext): Reply {
  const all = [...commands.keys()];
  const describe = (name: string): Reply => {
    const spec = commands.get(name);
    if (spec === undefined) return null;
    return [bulk(name.toLowerCase()), spec.arity, spec.flags, ...spec.keys, [], [], [], []];
  };
  switch (nameOf(subcommand)) {
    case "":
      return all.map(describe);
    case "COUNT":
      return all.length;
    case "LIST":
      return all.map((name) => bulk(name.toLowerCase()));
    case "INFO":
      return (names.length === 0 ? all : names.map(nameOf)).map(describe);
    default:
      // `DOCS`: there are none.
      return new Map();
  }
}

/** Read-only settings that applications check before they use a server. */
const settings: Readonly<Record<string, string>> = {
  appendfsync: "always",
  appendonly: "yes",
  databases: String(databasesCount),
  maxmemory: "0",
  "maxmemory-policy": "noeviction",
  save: "",
  timeout: "0",
};

const configPatternsMax = 256;

/** `CONFIG GET pattern…` */
function config([, , ...patterns]: Arguments): Reply {
  if (patterns.length > configPatternsMax)
    throw new ReplyError(`ERR CONFIG GET is limited to ${configPatternsMax} patterns`);
  checkPatternBytes(patterns.reduce((sum, { length }) => sum + length, 0));
  const globs = patterns.map((pattern) => readGlob(Buffer.from(latin1Of(pattern).toLowerCase(), "latin1")));
  const found = Object.entries(settings).filter(([name]) =>
    globs.some((glob) => glob.matches(Buffer.from(name))),
  );
  return new Map(found.map(([name, value]) => [name, bulk(value)]));
}

function info(wanted: readonly string[], { version }: ClientContext): string {
  const sections: Readonly<Record<string, Readonly<Record<string, string | number>>>> = {
    Server: { redis_version: redisVersion, redis_mode: "standalone", kvorum_version: version },
    Persistence: { loading: 0, aof_enabled: 1 },
    Replication: { role: "master", connected_slaves: 0 },
    Cluster: { cluster_enabled: 0 },
  };
  const isAll = wanted.length === 0 || wanted.some((name) => ["ALL", "DEFAULT", "EVERYTHING"].includes(name));
  return Object.entries(sections)
    .filter(([name]) => isAll || wanted.includes(name.toUpperCase()))
    .map(
      ([name, fields]) =>
        `# ${name}\r\n${Object.entries(fields)
          .map(([k, v]) => `${k}:${v}\r\n`)
          .join("")}`,
    )
    .join("\r\n");
}
