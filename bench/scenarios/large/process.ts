/** The application of the large-data benchmark. It keeps one client for its whole life. @module */
import { connect, type RecordStoreSpec } from "./stores.ts";
import { type DataSet, type Task, Tasks } from "./tasks.ts";

export interface LargeSpec extends RecordStoreSpec, DataSet {
  readonly seed: string;
}

const spec = JSON.parse(process.argv[2] ?? "") as LargeSpec;
const connected = connect(spec).then((store) => new Tasks(store, spec, spec.seed));

process.on("message", (task: Task) => {
  void connected.then((tasks) => tasks.run(task)).then((result) => process.send?.(result));
});
// Exit with the parent.
process.on("disconnect", () => process.exit());
