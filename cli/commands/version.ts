import { buildCommit, packageVersion } from "#node/config";
import { json } from "../args/flags.ts";
import type { Run } from "../command.ts";
import { exitCodes } from "../exit-codes.ts";

/** `kvorum version` */
export const version: Run = ({ values, io }) => {
  const facts = { version: packageVersion(), node: process.versions.node, commit: buildCommit() };
  const commit = facts.commit === null ? "" : `, commit ${facts.commit}`;
  const line = `kvorum ${facts.version} (Node ${facts.node})${commit}`;
  io.out(`${values.get(json, false) ? JSON.stringify(facts) : line}\n`);
  return Promise.resolve(exitCodes.ok);
};
