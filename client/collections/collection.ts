/**
 * Assembles the public objects of a collection. Their checks convert the values and ranges of an index to
 * keys.
 * @module
 */

import type { Methods } from "../arguments/arguments.ts";
import { addChecks, ignore, is } from "../arguments/check.ts";
import { sharedByCalls } from "../base/sharing.ts";
import type { Call, Range, Read, ScanOptions } from "../base/types.ts";
import { updateHoldMsMax } from "../keys/write-order.ts";
import { Deadline } from "../requests/deadline.ts";
import { addSpans } from "../requests/space.ts";
import type { Tx, TxOptions } from "../transactions/callback/types.ts";
import { TxRoot } from "../transactions/callback/view.ts";
import { guardWrites } from "../transactions/outside-writes.ts";
import { type RecordWrite, writeRecord } from "./admission.ts";
import { clientChecks, maintenanceMethods, txChecks } from "./arguments.ts";
import { dryRun } from "./dry-run.ts";
import { countIndex, getByValue, type Step, scanIndex } from "./index-reads.ts";
import { type Declared, txViewsOf, viewsOf } from "./layout.ts";
import { buildIndex, checkIndexes, dropIndex } from "./maintenance.ts";
import type { Collection, Updater } from "./types.ts";
import { define, deleteRecord, preparePut, updateRecord } from "./writes.ts";

/** The records of a page of an index are one batch, which may read 16 MiB. */
const pageRecordsMax = 100;

/** A transaction limits the time of its reads itself. */
const txStep: Step = () => ({});

export function openCollection<T>(own: Declared<T>): Collection<T> {
  const { kv } = own;
  const views = viewsOf(own);
  let isDefined = false;
  const definedFor = sharedByCalls(async () => {
    if (!isDefined) await define(own);
    isDefined = true;
  });
  const afterDefinition = <R>(write: RecordWrite<R>): RecordWrite<R> => {
    const defined = definedFor(kv);
    return (tx, leave) => defined.then(() => write(tx, leave));
  };
  const start = (options: Read = {}): Step => {
    const deadline = new Deadline(own.caller, options);
    return () => deadline.call();
  };
  const subject = { caller: own.caller, keyspace: own.keyspace, collection: own.name };
  const methods = {
    ...bound(views.records, "get", "getMany", "scan", "count", "watch"),
    put: (key: string, record: T, options?: TxOptions) =>
      writeRecord(own, key, preparePut(own, key, record).then(afterDefinition), options),
    update(key: string, change: Updater<T>, options?: TxOptions) {
      const write: RecordWrite<T | null> = (tx, leave) =>
        updateRecord(own, tx, key, async (old) => {
          const cancel = own.caller.seams.after(updateHoldMsMax, leave);
          try {
            return await change(old);
          } finally {
            cancel();
          }
        });
      return writeRecord(own, key, afterDefinition(write), options);
    },
    delete: (key: string, options?: TxOptions) =>
      writeRecord(own, key, (tx) => deleteRecord(own, tx, key), options),
    in: (tx: Tx) => inTransaction(own, tx),
    index(name: string) {
      const source = { own, name, ...views };
      const reads = {
        // A record that is found had the value when it was read. Only a transaction can show that none had.
        async get(value: string, options?: Call) {
          const step = start(options);
          const confirm = (tx: Tx) => getByValue({ own, name, ...txViewsOf(own, tx) }, value, txStep);
          return (await getByValue(source, value, step)) ?? kv.transaction(confirm, step());
        },
        scan: (range: Range, options: ScanOptions = {}) =>
          scanIndex(source, range, options, pageRecordsMax, start),
        count: (range: Range, options?: Read) => countIndex(source, range, start(options)),
      };
      addSpans(reads, () => subject, "method", ["get", "count"]);
      return checked(own, clientChecks.index, reads);
    },
    buildIndex: (name: string, { dryRun: isDry, ...options }: Call & { readonly dryRun?: boolean } = {}) =>
      isDry ? dryRun(own, name, options) : buildIndex(own, name, options),
    dropIndex: (name: string, options?: Call) => dropIndex(own, name, options),
    checkIndexes: (options?: Call) => checkIndexes(own, options),
  };
  addSpans(methods, () => subject, "method", [
    "get",
    "getMany",
    "count",
    "put",
    "delete",
    "buildIndex",
    "dropIndex",
    "checkIndexes",
  ]);
  addSpans(methods, () => subject, "callback", ["update"]);
  guardWrites(methods, () => own.caller, ["put", "update", "delete", "dropIndex"]);
  const name = declaredName(own);
  const rejecting = { ...clientChecks.writes, ...maintenanceMethods(name) };
  return checked(own, { throwing: { index: { name } }, rejecting }, methods) as object as Collection<T>;
}

function inTransaction<T>(own: Declared<T>, tx: Tx) {
  const buffer = TxRoot.bufferOf(tx);
  const views = txViewsOf(own, tx);
  // `then` marks the write as awaited, so that the transaction fails if its callback returns before it.
  const write = <R>(key: string, work: () => Promise<R>): Promise<R> =>
    buffer.gate
      .read(async () => buffer.serially(own.keyspace, `${own.name}!records/${key}`, work))
      .then((result) => result);
  const methods = {
    ...bound(views.records, "get", "getMany", "scan"),
    put(key: string, record: T) {
      const prepared = preparePut(own, key, record, tx);
      // The write reports a failure when it runs.
      prepared.catch(ignore);
      return write(key, async () => (await prepared)(tx));
    },
    update: (key: string, change: Updater<T>) => write(key, () => updateRecord(own, tx, key, change)),
    delete: (key: string) => write(key, () => deleteRecord(own, tx, key)),
    index(name: string) {
      const source = { own, name, ...views };
      const reads = {
        get: (value: string) => getByValue(source, value, txStep),
        // One page, so that a loop never meets the entries that it adds.
        scan: (range: Range, options: ScanOptions = {}) =>
          scanIndex(source, range, options, Number.POSITIVE_INFINITY, () => txStep),
      };
      return checked(own, txChecks.index, reads, true);
    },
  };
  const throwing = { index: { name: declaredName(own) } };
  return checked(own, { throwing, rejecting: txChecks.writes }, methods, true);
}

function declaredName<T>({ indexes }: Declared<T>) {
  return is("a declared index", (given) => indexes.has(given as string));
}

function checked<T, O extends object>(own: Declared<T>, methods: Methods, target: O, isInTx = false): O {
  return addChecks(target, `${own.name}.`, () => own.caller, methods, isInTx);
}

function bound<O extends Record<Name, (...args: never[]) => unknown>, Name extends keyof O>(
  target: O,
  ...names: Name[]
): Pick<O, Name> {
  return Object.fromEntries(names.map((name) => [name, target[name].bind(target)])) as Pick<O, Name>;
}
