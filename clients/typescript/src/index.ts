// Publish to Flotilla, run workers for its queues, and verify its webhooks.

export { Client, type ClientOptions, type Published, type PublishOptions, type Scheduled } from "./client.js";
export { FlotillaError } from "./error.js";
export { Defer, type Job, Reject, RetryAfter } from "./job.js";
export { SignatureError, Webhook } from "./webhook.js";
export type { Handler, WorkerOptions } from "./worker.js";
