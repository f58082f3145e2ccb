// Runs TypeDoc's command. TypeDoc imports the compiler's JavaScript API, which TypeScript 7 lacks, and npm
// cannot give it another version of a peer dependency. A module hook therefore redirects that import.
import { register } from "node:module";

register("./typescript-6.mjs", import.meta.url);
await import(new URL("dist/cli.js", import.meta.resolve("typedoc/package.json")).href);
