/** A program that writes the server's code cache. The build, install.sh and the Dockerfile run it. */
import { serverBundle, writeCodeCache } from "./bundle.ts";

writeCodeCache(serverBundle);
