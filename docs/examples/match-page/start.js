// Starts a relay, the site and simulated matches. PORT and FRESHET_URL change their addresses.
import { spawn } from "node:child_process";
import { copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { serve } from "./server.js";
import { simulate } from "./simulation.js";

const port = Number(process.env.PORT ?? 3000);
const relayURL = new URL(process.env.FRESHET_URL ?? "http://127.0.0.1:8080");

// The simulation uses the same ids in each run, so each run needs an empty history.
const folder = mkdtempSync(join(tmpdir(), "match-page-"));
copyFileSync(new URL("relay.yaml", import.meta.url), join(folder, "relay.yaml"));
const flags = ["-dev", "-config", "relay.yaml", "-plain", relayURL.host, "-set", "drain=100ms"];
const relay = spawn("freshet", ["run", ...flags], { cwd: folder });

relay.on("error", (error) => console.error(`Cannot run freshet. Is it on the PATH? (${error.message})`));
relay.on("close", (status) => {
  rmSync(folder, { recursive: true });
  process.exit(status ? 1 : process.exitCode);
});
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => relay.kill());

await new Promise((resolve) => {
  for (const output of [relay.stdout, relay.stderr]) {
    createInterface(output).on("line", (line) => {
      console.error(line);
      if (line.includes("freshet is ready")) resolve(undefined);
    });
  }
});

try {
  await serve(port, relayURL.origin);
  console.log(`Open http://127.0.0.1:${port}/`);
  await simulate();
} catch (error) {
  console.error(`${error}`);
  process.exitCode = 1;
  relay.kill();
}
