/**
 * Seeds every property test, so that a commit's result is reproducible. vitest loads this before the tests.
 * `SEED` selects other inputs; of a range such as `3-9`, which some fuzzers take, the first number applies.
 * @module
 */
import process from "node:process";
import * as fc from "fast-check";

const text = process.env["SEED"] ?? "1";
if (!/^-?\d+(-\d+)?$/.test(text)) throw new Error(`SEED must be an integer or a range, not "${text}"`);
fc.configureGlobal({ seed: Number.parseInt(text, 10) });
