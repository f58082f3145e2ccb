/** Fixtures for the tests of this module, of the command and of the simulator. @module */
export { ArchiveFixture, type GivenRow, type GivenTransaction, partLines } from "./archive-fixture.ts";
