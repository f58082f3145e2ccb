import type { ApiType } from "#proto";
import { openAdmin } from "../../api/admin.ts";
import { print, printList } from "../../api/documents.ts";
import { type Action, withActions } from "../../args/actions.ts";
import { type Setting, UsageError } from "../../args/setting.ts";
import { exactDuration } from "../../args/times.ts";
import type { Context, Run } from "../../command.ts";
import { shellWord } from "../../output/shell.ts";
import { bytesText, type Column, facts } from "../../output/table.ts";
import { bytesPerS, grants, overlap, requestsPerS, tokenSettings, tokenTtl } from "./flags.ts";

type Token = ApiType<"Token">;

/** Spells the grants as `--grant` takes them. */
function grantsText({ grants: all }: Token): string {
  const texts = all.map(({ role, keyspace, prefix }) => {
    const text = `${role}${keyspace === undefined ? "" : `@${keyspace}`}`;
    return prefix === undefined ? text : `${text}:${shellWord(prefix)}`;
  });
  return texts.join(" ");
}

const columns: readonly Column<Token>[] = [
  { title: "NAME", cell: (token) => token.name },
  { title: "GRANTS", cell: grantsText },
  { title: "REQUESTS/S", cell: (token) => token.requests_per_s, right: true },
  { title: "BYTES/S", cell: (token) => bytesText(token.bytes_per_s), right: true },
  { title: "EXPIRES", cell: (token) => (token.expired === true ? "expired" : (token.expires ?? "never")) },
  { title: "LAST USED", cell: (token) => token.last_used ?? "never" },
];

/** @throws UsageError for a name that a URL would turn into another path */
function checked(name: string): string {
  if (/^\.+$/.test(name)) throw new UsageError("tokens: a name starts with a letter or digit");
  return name;
}

/** Only the command line counts: a variable such as `KVORUM_TTL` is meant for other commands. */
function flagOf<T>({ values }: Context, setting: Setting<T>): T | null | undefined {
  return values.source(setting) === "flag" ? (values.get(setting) ?? null) : undefined;
}

function fieldsOf(context: Context): Readonly<Record<string, unknown>> {
  const ttlMs = flagOf(context, tokenTtl);
  return {
    grants: flagOf(context, grants),
    ttl: typeof ttlMs === "number" ? exactDuration(ttlMs) : ttlMs,
    requests_per_s: flagOf(context, requestsPerS),
    bytes_per_s: flagOf(context, bytesPerS),
  };
}

/** A secret is the only text on stdout, so that a script can capture it. */
function printChange(
  context: Context,
  token: Pick<Token, "secret" | "unconfirmed" | "warnings">,
  done: string,
): number {
  const { secret, unconfirmed = [], warnings = [] } = token;
  const late = `not confirmed by ${unconfirmed.join(", ")}. A process that is down learns of the change before it accepts a stored token; one that runs but is cut off keeps its old tokens until it reconnects`;
  for (const warning of [...warnings, ...(unconfirmed.length > 0 ? [late] : [])])
    context.io.err(`kvorum: warning: ${warning}\n`);
  return print(context, token, () => {
    if (secret === undefined) return `${done}\n`;
    context.io.err(`${done}; its secret is shown only this once\n`);
    return `${secret}\n`;
  });
}

const list: Action = {
  flags: [],
  run: async (context) => printList(context, columns, await openAdmin(context).listTokens()),
};

const show: Action = {
  names: "name",
  flags: [],
  run: async (context, name) => {
    const token = await openAdmin(context).getToken(checked(name));
    return print(context, token, () => facts(Object.entries({ ...token, grants: grantsText(token) })));
  },
};

const limits = [grants, tokenTtl, requestsPerS, bytesPerS];

const create: Action = {
  names: "name",
  flags: limits,
  run: async (context, name) => {
    const body = { name, ...fieldsOf(context) } as ApiType<"NewToken">;
    if (flagOf(context, grants) === undefined)
      throw new UsageError("tokens create: give --grant, such as --grant write@default:billing/");
    return printChange(context, await openAdmin(context).createToken(body), `created token ${name}`);
  },
};

const set: Action = {
  names: "name",
  flags: limits,
  run: async (context, name) => {
    const body = fieldsOf(context);
    if (Object.values(body).every((value) => value === undefined))
      throw new UsageError("tokens set: give --grant, --ttl, --requests-per-s or --bytes-per-s");
    const token = await openAdmin(context).changeToken(checked(name), body);
    return printChange(context, token, `changed token ${name}`);
  },
};

const rotate: Action = {
  names: "name",
  flags: [overlap, tokenTtl],
  run: async (context, name) => {
    const body = { overlap: flagOf(context, overlap) ?? undefined, ...fieldsOf(context) };
    if (body.overlap === undefined)
      throw new UsageError(
        "tokens rotate: give --overlap, such as 1h, or 0s to end the current secret at once",
      );
    const token = await openAdmin(context).rotateToken(checked(name), body);
    const end = token.overlap_until === undefined ? "has ended" : `ends at ${token.overlap_until}`;
    return printChange(context, token, `rotated token ${name}, whose replaced secret ${end}`);
  },
};

const revoke: Action = {
  names: "name",
  flags: [],
  run: async (context, name) =>
    printChange(context, await openAdmin(context).revokeToken(checked(name)), `revoked token ${name}`),
};

/** `kvorum tokens [list | create|show|set|rotate|revoke NAME]` */
export const tokens: Run = withActions("tokens", tokenSettings, list, {
  list,
  create,
  show,
  set,
  rotate,
  revoke,
});
