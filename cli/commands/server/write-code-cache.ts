/** A program that writes the code cache of the server's bundle. The build and npm's `postinstall` run it. */
import { serverBundle, writeCodeCache } from "./bundle.ts";

writeCodeCache(serverBundle);
