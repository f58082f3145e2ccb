import { testMutants } from "./hunt.ts";

testMutants([
  "cut-behind-the-synced-mark",
  "record-of-a-reused-file-accepted",
  "read-past-the-journal",
  "file-given-up-before-its-rows-are-synced",
  "slow-disk-goes-on-leading",
  "full-disk-not-noticed",
  "duplicate-process-admitted",
  "rolled-back-disk-admitted",
]);
