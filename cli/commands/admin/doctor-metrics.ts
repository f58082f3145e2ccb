/**
 * The metrics of the servers at `--url`, from which `kvorum doctor` learns what placement does not know.
 * @module
 */
import { openApi } from "../../api/api.ts";
import { defaultUrls } from "../../api/caller.ts";
import { ConnectionError } from "../../api/request.ts";
import { url } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context } from "../../command.ts";
import { CommandError } from "../../exit-codes.ts";

export interface Scrape {
  /** The server's host and port. */
  readonly host: string;
  /** Empty if the request has failed. */
  readonly metrics: string;
  /** The code of Node's error, if the connection has failed. */
  readonly connectionError?: string;
}

/** Fetches the metrics of each server. It reports no failure, because the check of the cluster does. */
export function scrapeServers(context: Context): Promise<readonly Scrape[]> {
  return Promise.all(context.values.get(url, defaultUrls).map((base) => scrape(context, base)));
}

async function scrape(context: Context, base: string): Promise<Scrape> {
  const { host } = new URL(base);
  try {
    const { body } = await openApi(context, [base]).call({ method: "GET", path: "/metrics" });
    return { host, metrics: new TextDecoder().decode(body) };
  } catch (error) {
    if (error instanceof ConnectionError) return { host, metrics: "", connectionError: error.code };
    if (error instanceof CommandError || error instanceof UsageError) return { host, metrics: "" };
    throw error;
  }
}
