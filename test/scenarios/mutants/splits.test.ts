import { testMutants } from "./hunt.ts";

testMutants([
  "child-created-twice",
  "epoch-check-skipped",
  "merge-waits-for-nobody",
  "session-lost-on-split",
  "split-loses-dedup",
  "history-lost-on-split",
  "history-lost-on-merge",
]);
