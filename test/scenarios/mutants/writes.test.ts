import { testMutants } from "./hunt.ts";

testMutants([
  "dedup-not-in-the-snapshot",
  "late-copy-taken-for-news",
  "newer-value-expires",
  "watermark-cleared-early",
  "id-looked-up-after-conditions",
  "transaction-half-applied",
]);
