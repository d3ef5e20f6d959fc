// Sends the helpdesk's tasks to the Swarm stack with celery-node. See docs/swift/deploying.md.
//
//   NODE_EXTRA_CA_CERTS=SECRETS/ca.crt node send.js SECRETS [MODEL]
const celery = require("celery-node");
const dns = require("node:dns");
const fs = require("node:fs");

dns.setDefaultResultOrder("ipv4first"); // Swarm publishes its ports only on IPv4

const [secrets, model = "llama3.2"] = process.argv.slice(2);
const { STACK_HOST = "localhost", AMQP_PORT = 5671, REDIS_PORT = 6379, MONITOR_PORT = 5555 } = process.env;
const password = (name) => encodeURIComponent(fs.readFileSync(`${secrets}/${name}`, "utf8"));

// RabbitMQ 4.1 and later reject celery-node's default frame size.
const broker = `amqps://chard:${password("rabbitmq_password")}@${STACK_HOST}:${AMQP_PORT}?frameMax=131072`;
const backend = `rediss://:${password("redis_password")}@${STACK_HOST}:${REDIS_PORT}`;

async function run(queue, task, args) {
  const client = celery.createClient(broker, backend, queue); // a client sends to one queue
  client.conf.CELERY_BACKEND_OPTIONS = { username: "chard", keyPrefix: "{chard}_" };
  await client.isReady();
  const sent = client.sendTask(task, args, {});
  console.log(task, JSON.stringify(await sent.get(120_000)));
  console.log(`  https://${STACK_HOST}:${MONITOR_PORT}/tasks/${sent.taskId}`);
  await client.disconnect();
}

async function main() {
  const tenant = 42;
  await run("processing", "data.processing.add_articles", [tenant, [
    { id: "a1", title: "Passwords", text: "To reset your password, open Settings and choose Security." },
    { id: "a2", title: "Invoices", text: "Invoices are sent by email on the first day of each month." },
  ]]);
  await run("processing", "data.processing.edit_article", [tenant, "a2", "They are due within 14 days."]);
  await run("processing", "data.processing.rate_article", [tenant, "a2", 5]);
  await run("health", "system.health.tenant", [tenant]);
  await run("training", "ai.training.reindex", [tenant]);
  await run("inference", "ai.inference.answer", [tenant, "How do I reset my password?", model]);
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
