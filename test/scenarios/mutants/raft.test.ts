import { testMutants } from "./hunt.ts";

testMutants([
  "vote-forgotten-on-restart",
  "append-acknowledged-before-sync",
  "duplicate-apply-after-restart",
  "old-term-committed-by-counting",
  "vote-for-a-shorter-log",
  "vote-right-after-a-start",
]);
