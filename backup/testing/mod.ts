/** Fixtures for the tests of this module, of the command and of the simulator. @module */
export { EncryptedStore } from "../encryption/encrypted-store.ts";
export {
  ArchiveFixture,
  type GivenRow,
  type GivenTransaction,
  MemoryStore,
  partLines,
} from "./archive-fixture.ts";
export { keyFileOf, keyringOf, newKey, oldKey, type SampleKey } from "./keys.ts";
