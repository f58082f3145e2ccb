import { packageVersion } from "#node/config";
import { json } from "../args/flags.ts";
import type { Run } from "../command.ts";
import { exitCodes } from "../exit-codes.ts";

/** `kvorum version` */
export const version: Run = ({ values, io }) => {
  const facts = { version: packageVersion(), node: process.versions.node };
  io.out(
    values.get(json, false) ? `${JSON.stringify(facts)}\n` : `kvorum ${facts.version} (Node ${facts.node})\n`,
  );
  return Promise.resolve(exitCodes.ok);
};
