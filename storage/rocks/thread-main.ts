/**
 * The entry file of the reader threads and the ingesting thread. The build bundles it with all that it
 * imports into `threadScript`, and each thread compiles that script again, so keep its imports small.
 * @module
 */
import { type MessagePort, parentPort, workerData } from "node:worker_threads";
import { type ReaderSetup, serveReads } from "./reader-program.ts";
import { type IngestSetup, serveIngests } from "./rocks-ingest-program.ts";
import { joinDatabase } from "./shared-database.ts";

const port = parentPort as MessagePort;
const setup: ReaderSetup | IngestSetup = workerData;
const database = joinDatabase(setup);
if (setup.role === "reader") serveReads(port, database, setup);
else serveIngests(port, database, setup);
