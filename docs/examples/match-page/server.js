// Serves the folder "public", and a copy of freshet.js. Any web server can take its place.
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import { extname } from "node:path";

const PUBLIC = new URL("public/", import.meta.url);

/** @type {Record<string, string>} */
const TYPES = { ".html": "text/html", ".css": "text/css", ".js": "text/javascript" };

/**
 * @param {number} port
 * @param {string} relay the relay's URL
 */
export async function serve(port, relay) {
  const script = await fetch(`${relay}/freshet.js`);
  const files = new Map([["/freshet.js", await script.text()]]);
  for (const name of readdirSync(PUBLIC)) {
    const text = readFileSync(new URL(name, PUBLIC), "utf8");
    files.set(`/${name}`, text.replace("http://127.0.0.1:8080", relay));
  }

  const server = createServer(({ url = "/" }, response) => {
    const path = url.split("?")[0].replace(/\/$/, "/index.html");
    if (!files.has(path)) {
      response.writeHead(404).end();
      return;
    }
    response.writeHead(200, { "Content-Type": `${TYPES[extname(path)]}; charset=utf-8` });
    response.end(files.get(path));
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
}
