/** Chooses the reader. Each third-party parser or client is loaded only for its own format. @module */
// This entry adds the multi-byte encodings, such as Shift JIS, to the decoder that `#runtime/text` uses.
import "@exodus/bytes/encoding.js";
import type { Timers } from "#backup";
import { TextError } from "#runtime";
import { decodeChunks, decodeHead } from "#runtime/text";
import { file, keyspace } from "../../args/flags.ts";
import { parseAddress, UsageError, type Values } from "../../args/setting.ts";
import type { Context } from "../../command.ts";
import { openInput } from "../data/input.ts";
import { encoding, format, redisTlsSettings, skipFields, tableSettings } from "./flags.ts";
import { ndjsonSource } from "./ndjson.ts";
import { type Notes, rejectFlags, type Source, type TextInput } from "./source.ts";
import { headBytes, type PeekedInput, unpack } from "./unpack.ts";

/** @throws UsageError, TextError */
export async function openSource(context: Context, clock: Timers, notes: Notes): Promise<Source> {
  const { values, args } = context;
  if (args.length > 0 && values.source(file) === "flag")
    throw new UsageError("give the source as an argument or with --file, not both");
  const path = args[0] === "-" ? undefined : (args[0] ?? values.get(file));
  if (path?.includes("://")) {
    rejectFlags(values, [format, encoding, skipFields, ...tableSettings], "Redis");
    return (await import("./redis.ts")).redisSource(context, path, clock, notes);
  }
  rejectFlags(values, redisTlsSettings, "a file");
  const input = await openFile(context, path);
  const { name } = input;
  const label = values.get(encoding);
  const head = decodeHead(name, input.head, label);
  const text = { name, head, chunks: decodeChunks(name, input.chunks, label) };
  if (input.head.length < headBytes && head.trim() === "" && !notes.allows("empty"))
    throw new TextError(
      name,
      undefined,
      "is empty, as after a failed export: if that is right, pass --allow empty",
    );
  const given = values.get(format);
  const syntax = syntaxOf(values, text);
  if (syntax === "table") return (await import("./csv.ts")).csvSource(text, values, notes);
  rejectFlags(values, tableSettings, `--format ${given}`);
  const skippedFields = values.get(skipFields, []);
  if (syntax === "lines")
    return ndjsonSource(input, { isDeclared: given === "kvorum", skippedFields, encoding: label }, clock);
  const hasKeyspace = values.get(keyspace) !== undefined;
  return (await import("./json.ts")).jsonSource(
    text,
    { format: given, hasKeyspace, skippedFields },
    clock,
    notes,
  );
}

async function openFile(context: Context, path: string | undefined): Promise<PeekedInput> {
  try {
    return await unpack(openInput(context, path));
  } catch (error) {
    // The message omits what precedes an @, which may be a password.
    const address = path?.replace(/^.*@/s, "") ?? "";
    const server = address.replace(/\/\d*$/, "");
    const isServer = parseAddress(server) !== undefined || /^(?:localhost|\d+(?:\.\d+){3})$/.test(server);
    if (!(error instanceof UsageError) || !isServer) throw error;
    throw new UsageError(
      `${address} is not a readable file: for a running Redis, pass redis://${address}; for Consul or etcd, pass the output of consul kv export or etcdctl get -w json`,
    );
  }
}

function syntaxOf(values: Values, { name, head }: TextInput): "lines" | "documents" | "table" {
  const given = values.get(format);
  const [line = ""] = head.trimStart().split(/[\r\n]/, 1);
  const isDocument = line.startsWith("[") || line.trim() === "{";
  if (given === "kvorum") return isDocument ? "documents" : "lines";
  if (given === "consul" || given === "etcd") return "documents";
  if (given !== undefined) return "table";
  if (tableSettings.some((setting) => values.get(setting) !== undefined)) {
    if (!/^\s*(\[\s*)?\{\s*"/.test(head)) return "table";
    throw new TextError(
      name,
      undefined,
      "the file is JSON, but --key-column and the other options of tables read CSV or TSV: convert each object with jq -c '{key: (.id | tostring), value: .}'",
    );
  }
  const [beforeKey = ""] = line.split('"key"', 1);
  const isEtcdResponse = /"kvs"\s*:\s*\[|"header"\s*:\s*\{\s*"cluster_id"/.test(beforeKey);
  if (isEtcdResponse || isDocument) return "documents";
  if (line === "" || line.startsWith("{")) return "lines";
  if (/^(?:#|\/[/*]|```).*[\r\n]\s*[[{]/.test(head))
    throw new TextError(name, 1, "JSON has no comments or code fences: remove this line");
  throw new TextError(
    name,
    undefined,
    "not JSON: for CSV or TSV, pass --key-column NAME; from etcdctl get, export with -w json",
  );
}
