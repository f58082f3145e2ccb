import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { text } from "node:stream/consumers";
import { batchesOf, putAll, type Row } from "#backup";
import { plural } from "#runtime";
import { openAdmin } from "../../api/admin.ts";
import { openApi } from "../../api/api.ts";
import { defaultUrls } from "../../api/caller.ts";
import { asDocument, type Document, print } from "../../api/documents.ts";
import { tlsReader } from "../../api/tls.ts";
import * as set from "../../args/flags.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { environmentOf, translated } from "../backup/environment.ts";
import { benchProgram } from "../dev/bench-program.ts";

const keys = 10_000;

/** `kvorum bench`: runs in a temporary keyspace, which is removed afterwards. */
export const bench: Run = async (context) => {
  const { io } = context;
  const keyspace = `bench-${randomBytes(4).toString("hex")}`;
  const admin = openAdmin(context);
  const stopped = new AbortController();
  io.onStop(() => stopped.abort());
  await admin.createKeyspace({ name: keyspace, history_ms: 0 });
  try {
    await fill(context, `/v1/ks/${keyspace}`);
    const spec = await specOf(context, keyspace);
    io.err(`running ${plural(spec.connections, "client")} for ${spec.seconds} s, without key history\n`);
    const result = await measure(spec, stopped.signal);
    return print(context, { workload: context.values.get(set.workload, "a"), ...result }, () =>
      summaryText(result),
    );
  } finally {
    await admin.removeKeyspace(keyspace);
  }
};

async function fill(context: Context, base: string): Promise<void> {
  const api = openApi(context);
  const rows = rowsOf(context.values.get(set.valueBytes, 128));
  for await (const batch of batchesOf(rows)) {
    const { error } = await putAll(environmentOf(context), translated(api), base, batch);
    if (error !== undefined) throw error;
  }
}

/** The initial rows. Their keys must match those that `bench/load` generates. */
function* rowsOf(valueBytes: number): Iterable<Row> {
  for (let at = 0; at < keys; at++) {
    const value = { base64: randomBytes(valueBytes).toString("base64") };
    yield { key: `bench/${String(at).padStart(7, "0")}`, value };
  }
}

/** The input of `bench/load/once.ts`. */
interface LoadSpec {
  readonly connections: number;
  readonly seconds: number;
  readonly [name: string]: unknown;
}

async function specOf({ values, io }: Context, keyspace: string): Promise<LoadSpec> {
  const urls = values.get(set.url, defaultUrls).map((url) => new URL(url));
  const workload = values.get(set.workload, "a");
  const isSecure = urls.some(({ protocol }) => protocol === "https:");
  const tls = Object.entries(isSecure ? await tlsReader(values, io)() : {});
  return {
    system: "kvorum",
    workload: workload.length === 1 ? `ycsb-${workload}` : workload,
    hosts: urls.map(({ protocol, hostname, port }) => ({
      host: hostname.replace(/^\[(.*)\]$/, "$1"),
      port: Number(port) || (protocol === "https:" ? 443 : 80),
    })),
    connections: values.get(set.clients, 64),
    keys,
    valueBytes: values.get(set.valueBytes, 128),
    seed: keyspace,
    access: { keyspace, token: values.get(set.token) },
    ...(isSecure ? { tls: Object.fromEntries(tls.map(([name, pem]) => [name, String(pem)])) } : {}),
    seconds: values.get(set.seconds, 10),
  };
}

/** Runs the load generator in a separate process, so that nothing else delays its measurements. */
async function measure(spec: LoadSpec, signal: AbortSignal): Promise<Document> {
  const [program = "", ...args] = benchProgram("load/once");
  const child = spawn(program, args, { stdio: ["pipe", "pipe", "inherit"], signal });
  // If the child fails to start or is stopped, the empty result reports that.
  child.on("error", () => {}).stdin.on("error", () => {});
  child.stdin.end(JSON.stringify(spec));
  const result = await text(child.stdout);
  if (result === "") throw new CommandError(exitCodes.failed, "the benchmark did not finish");
  return asDocument(JSON.parse(result));
}

function summaryText(result: Document): string {
  const ms = (name: string): string => Number(result[name]).toPrecision(3);
  const failures =
    result["failures"] === 0 ? "" : `, ${result["failures"]} failed: ${result["last_failure"]}`;
  return `${result["operations_per_s"]} operations/s${failures}
p50 ${ms("p50_ms")} ms  p90 ${ms("p90_ms")}  p99 ${ms("p99_ms")}  p99.9 ${ms("p999_ms")}  max ${ms("max_ms")}
`;
}
