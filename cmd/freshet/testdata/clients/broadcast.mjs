// A WebSocket server on the port given: it sends each line of standard input to all its clients.
import { createInterface } from "node:readline";
import { WebSocketServer } from "ws";

const server = new WebSocketServer({ host: "127.0.0.1", port: Number(process.argv[2]) });
for await (const line of createInterface({ input: process.stdin })) {
  for (const client of server.clients) client.send(line);
}
process.exit();
