/**
 * `print-surface.js PORT`: prints the surface of this checkout, whose node serves on PORT. It is a process of
 * its own, because the test runner may resolve imports to the sources and not to the build.
 * @module
 */
import process from "node:process";
import { HttpClient } from "../support/client/http.ts";
import { root } from "../support/launcher/root.ts";
import { surfaceOf } from "./surface.ts";

const client = new HttpClient("n1", Number(process.argv[2]));
process.stdout.write(await surfaceOf(root, client));
client.close();
