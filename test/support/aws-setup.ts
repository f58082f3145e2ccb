/** Hides this machine's AWS account from the tests. vitest loads this before them. @module */
import process from "node:process";
import { noAwsLookups } from "./aws-environment.ts";

for (const name of Object.keys(process.env)) if (name.startsWith("AWS_")) delete process.env[name];
Object.assign(process.env, noAwsLookups);
