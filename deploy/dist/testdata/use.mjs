// Uses each module of the npm package against the relay at FRESHET_URL.
import { follow } from "freshet";
import { createPublisher } from "freshet/publisher";
import { createResumableStreamContext } from "freshet/resumable-stream";

await createPublisher().publish({ topic: "quotes", key: "AAPL", data: "1.10" });
const list = follow("quotes", { relay: process.env.FRESHET_URL, from: "state", keys: ["AAPL"] });
await new Promise((done) => list.on("message", done));
console.log(list.state().get("AAPL")?.text);
list.close();

const stream = await createResumableStreamContext().resumableStream("1", () => new Blob(["hello"]).stream().pipeThrough(new TextDecoderStream()));
console.log((await stream?.getReader().read())?.value);
