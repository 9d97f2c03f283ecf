// Reads a recording with @mcap/core, as a stream and by its index, with all checksums. Prints its
// messages as JSON, and writes them to a second file in small chunks.
//
//   node check.cjs FILE COPY
const assert = require("node:assert");
const fs = require("node:fs");
const { McapIndexedReader, McapStreamReader, McapWriter, TempBuffer } = require("@mcap/core");

const brief = (message) =>
  [message.channelId, message.sequence, String(message.logTime),
    Buffer.from(message.data).toString("hex")];

async function main(path, copyPath) {
  const bytes = new Uint8Array(fs.readFileSync(path));
  const stream = new McapStreamReader({ validateCrcs: true });
  const streamed = [], indexed = [], ids = new Map(), copy = new TempBuffer();
  const writer = new McapWriter({ writable: copy, chunkSize: 4096 });

  stream.append(bytes);
  for (let record; (record = stream.nextRecord());)
    if (record.type === "Message") streamed.push(brief(record));
  assert(stream.done());

  const reader = await McapIndexedReader.Initialize({ readable: new TempBuffer(bytes) });
  await writer.start({ profile: "", library: "check" });
  for (const channel of reader.channelsById.values()) {
    const schema = reader.schemasById.get(channel.schemaId);
    const schemaId = schema ? await writer.registerSchema(schema) : 0;
    ids.set(channel.id, await writer.registerChannel({ ...channel, schemaId }));
  }
  for await (const message of reader.readMessages({ validateCrcs: true })) {
    indexed.push(brief(message));
    await writer.addMessage({ ...message, channelId: ids.get(message.channelId) });
  }
  await writer.end();
  fs.writeFileSync(copyPath, copy.get());

  assert.deepStrictEqual(indexed, streamed);
  assert.strictEqual(reader.statistics.messageCount, BigInt(streamed.length));
  const names = [];
  for await (const metadata of reader.readMetadata()) names.push(metadata.name);
  assert.deepStrictEqual(names, ["petalith.lost"]);
  console.log(JSON.stringify(streamed.map(([id, , , data]) =>
    [reader.channelsById.get(id).topic, data])));
}

main(...process.argv.slice(2));
