import { type Environment, type JsonBytes, StoredRows, WrittenStructures } from "#backup";
import { TextError } from "#runtime";
import { excerpt, type NumberedRow, placeOf, type Source } from "./source.ts";

/** Limit of the collections and queues that are remembered as absent. A further one is looked up again. */
const absentMax = 100_000;

/**
 * Rejects the keys of a collection or a queue that the keyspace already has. An import writes key by key, so
 * it would leave old index entries beside new records, and a job in two states (R99).
 * @param base - the keyspace's path
 * @throws TextError
 */
export async function* withoutMerges(
  source: Source,
  environment: Environment,
  base: string,
): AsyncIterable<NumberedRow> {
  const stored = new StoredRows(environment, environment.cluster.open(), base);
  const absent = new Set<string>();
  for await (const numbered of source.rows) {
    for (const start of startsOf(numbered.row.key)) {
      if (absent.has(start)) continue;
      if (!(await stored.isEmpty(start))) {
        // A failed scan has the same result. This read throws its cause, such as a wrong token.
        await stored.get([numbered.row]);
        throw new TextError(
          placeOf(source, numbered.number),
          undefined,
          `the keyspace already has the collection or queue "${excerpt(start)}", whose indexes or jobs the import would mix with its own: delete that prefix first, or pass --allow merge, as when you repeat an import that has failed`,
        );
      }
      if (absent.size < absentMax) absent.add(start);
    }
    yield numbered;
  }
}

const finder = new WrittenStructures();

/** The prefixes of the structures to which a key belongs. */
function startsOf(key: JsonBytes): readonly string[] {
  const starts: string[] = [];
  // It records no structure that is declared exact.
  finder.add(key, (start) => starts.push(start) > 0);
  return starts;
}
