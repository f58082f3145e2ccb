/**
 * The program that `kvorum bench` runs: one measurement on existing keys. It reads its options from stdin and
 * writes the result to stdout, both as JSON.
 * @module
 */
import { text } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";
import { Generator, type LoadSpec } from "./generator.ts";

const warmUpMs = 1_000;

async function measure(spec: LoadSpec, seconds: number): Promise<object> {
  const generator = new Generator(spec);
  generator.start();
  // The generator finishes early only if every request fails.
  await Promise.race([delay(warmUpMs), generator.finished]);
  generator.reset();
  await Promise.race([delay(seconds * 1_000), generator.finished]);
  const { operations, failures, lastFailure, elapsedMs, latencies } = generator.count();
  const quantileMs = (share: number): number => latencies.quantileUs(share) / 1_000;
  generator.stop();
  return {
    operations,
    operations_per_s: Math.round((operations / elapsedMs) * 1_000),
    failures,
    ...(failures === 0 ? {} : { last_failure: lastFailure }),
    p50_ms: quantileMs(0.5),
    p90_ms: quantileMs(0.9),
    p99_ms: quantileMs(0.99),
    p999_ms: quantileMs(0.999),
    max_ms: quantileMs(1),
  };
}

const { seconds, ...spec }: LoadSpec & { readonly seconds: number } = JSON.parse(await text(process.stdin));
try {
  process.stdout.write(JSON.stringify(await measure(spec, seconds)));
} catch (error) {
  process.stderr.write(`kvorum: ${error instanceof Error ? error.message : error}\n`);
  process.exitCode = 1;
}
