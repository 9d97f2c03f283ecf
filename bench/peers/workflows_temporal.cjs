// SPDX-License-Identifier: Apache-2.0
// The case "orders" of petal bench bank, on Temporal: a workflow with three empty side effects.
//
//     temporal server start-dev --headless &      # in a network namespace with only loopback
//     NODE_PATH=DIR/node_modules node workflows_temporal.cjs ROUNDS
//
// DIR has the npm packages @temporalio/worker and @temporalio/client. Local activities and an eager
// start are the fastest way that Temporal offers. This file is also the workflows' module.
const effect = () => require('@temporalio/workflow').proxyLocalActivities({
  startToCloseTimeout: '1m' }).effect();

exports.order = async () => { for (let i = 0; i < 3; i++) await effect(); };

async function main(rounds) {
  const { Client } = require('@temporalio/client');
  const { NativeConnection, Worker } = require('@temporalio/worker');
  const connection = await NativeConnection.connect({ address: '127.0.0.1:7233' });
  const worker = await Worker.create({
    connection, taskQueue: 'q', workflowsPath: __filename, activities: { effect: async () => 1 },
    bundlerOptions: { ignoreModules: ['@temporalio/client', '@temporalio/worker'] } });
  const client = new Client({ connection });
  let count = 0;
  await worker.runUntil(async () => {
    for (const window of [1, 64]) {
      for (let round = 0; round <= rounds; round++) {
        const begin = performance.now(), times = [];
        await Promise.all(Array.from({ length: window }, async () => {
          for (let now = begin; now < begin + 2000; now = performance.now()) {
            await client.workflow.execute('order', {
              taskQueue: 'q', workflowId: `${process.pid}-${count++}`, requestEagerStart: true });
            times.push(performance.now() - now);
          }
        }));
        const rate = times.length * 1000 / (performance.now() - begin);
        const median = times.sort((a, b) => a - b)[times.length >> 1];
        if (round > 0)
          console.log(`${window} in flight: ${rate.toFixed(0)} a second, ${median.toFixed(2)} ms`);
      }
    }
  });
  await connection.close();
}

if (typeof process !== 'undefined' && process.argv) main(Number(process.argv[2]));
