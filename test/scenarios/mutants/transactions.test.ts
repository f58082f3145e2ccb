import { testMutants } from "./hunt.ts";

testMutants([
  "fence-lost-on-split",
  "id-not-checked",
  "prepare-not-deduplicated",
  "large-result-evicts-records",
]);
