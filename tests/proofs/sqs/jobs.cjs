// Jobs by the AWS SDK and by sqs-consumer.
// The sender and the worker behave as those of jobs.py.
//
//   jobs.cjs sdk|sqs-consumer send|work ENDPOINT

const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { SQS } = require("@aws-sdk/client-sqs");

const [kind, role, endpoint] = process.argv.slice(2);
const sqs = new SQS({ endpoint });

// An application repeats a request that the SDK has given up.
async function insist(call) {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      console.error(`${kind}: ${error}`);
      await sleep(200);
    }
  }
}

async function send(QueueUrl) {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [first, count] = line.split(" ").map(Number);
    for (let at = 0; at < count; at += 10) {
      const Entries = Array.from({ length: Math.min(10, count - at) }, (_, i) => ({
        Id: `${i}`,
        MessageBody: `${first + at + i}`,
      }));
      const answer = await insist(() => sqs.sendMessageBatch({ QueueUrl, Entries }));
      if (answer.Failed?.length) throw new Error(JSON.stringify(answer));
    }
  }
}

function perform(messages) {
  console.log(messages.map((one) => one.Body).join("\n"));
  return messages;
}

async function work(QueueUrl) {
  for (;;) {
    const { Messages } = await insist(() =>
      sqs.receiveMessage({ QueueUrl, MaxNumberOfMessages: 10, WaitTimeSeconds: 20 }),
    );
    if (!Messages) continue;
    const Entries = perform(Messages).map(({ ReceiptHandle }, i) => ({
      Id: `${i}`,
      ReceiptHandle,
    }));
    await insist(() => sqs.deleteMessageBatch({ QueueUrl, Entries }));
  }
}

function consume(queueUrl) {
  const { Consumer } = require("sqs-consumer");
  const handleMessageBatch = async (messages) => perform(messages);
  const consumer = Consumer.create({ sqs, queueUrl, batchSize: 10, handleMessageBatch });
  consumer.on("error", (error) => console.error(`${kind}: ${error}`));
  consumer.start();
}

const run = role === "send" ? send : kind === "sdk" ? work : consume;
insist(() => sqs.getQueueUrl({ QueueName: kind })).then(({ QueueUrl }) => run(QueueUrl));
