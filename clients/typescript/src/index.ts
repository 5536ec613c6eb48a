export { Client, type CallOptions, type FollowUpOptions, type RequestOptions, type WriteOptions } from "./client.js";
export type { ClientOptions } from "./config.js";
export { InvalidError, NotDoneError, RefusedError, ShanraqError, UnknownError, WaitingError } from "./errors.js";
export type { EventOptions } from "./events.js";
export { JsonNumber, parse as parseJson, stringify as stringifyJson, type Json, type Metadata } from "./json.js";
export type { CreditorReference, Statement, StatementBound, StatementEntry, StatementQuery } from "./statement.js";
export type * from "./types.js";
export { verifyWebhook, WebhookError, type WebhookHeaders } from "./webhooks.js";
