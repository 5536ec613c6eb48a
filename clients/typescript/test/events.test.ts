import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { test } from "node:test";
import { verifyWebhook } from "../src/index.js";
import { fakeNode, ok, problem, reset, stored } from "./fake-node.js";

const event = (id: string) => ({ id, type: "new.type", timestamp: "t", cursor: id, data: { transfer: stored(4) } });
const page = (cursor: string, ...ids: string[]) => ok({ events: ids.map(event), cursor, has_more: false });

test("events continue from the last cursor after an outage, until a retry cannot help", async (t) => {
  const replies = [page("a"), reset, problem(503), page("c", "b"), problem(400)];
  const { client, requests } = await fakeNode(t, replies, { deadlineMs: 1 });
  const retried: Error[] = [];
  const events = client.events({ cursor: "now", onRetry: (error) => retried.push(error) });
  assert.equal((await events.next()).value?.data.transfer?.id, 4n);
  await assert.rejects(events.next(), { name: "InvalidError" });
  const queries = requests.map(({ url }) => url.replace("/v1/events?cursor=", ""));
  assert.deepEqual(queries, ["now&wait=0", "a&wait=20", "a&wait=20", "a&wait=20", "c&wait=20"]);
  assert.equal(retried.length, 2);
});

test("a signal ends the events during a long poll", async (t) => {
  const controller = new AbortController();
  const abort = () => {
    controller.abort();
  };
  const { client } = await fakeNode(t, [page("a"), abort]);
  assert.equal((await client.events({ signal: controller.signal }).next()).done, true);
});

const SECRET = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
const SENT = 1_614_265_330;
const at = (seconds: number) => new Date((SENT + seconds) * 1000);

function sign(body: string) {
  const hmac = createHmac("sha256", Buffer.from(SECRET.slice(6), "base64")).update(`m.${SENT}.${body}`);
  const signatures = `v1,short v1a,other v1,${hmac.digest("base64")}`;
  return { "Webhook-Id": "m", "WEBHOOK-TIMESTAMP": String(SENT), "webhook-signature": signatures };
}

test("a webhook returns its event, or the events of its batch", () => {
  const single = JSON.stringify(event("é"));
  assert.equal(verifyWebhook(["whsec_b2xk", SECRET], sign(single), Buffer.from(single), at(300))[0]?.id, "é");
  const batch = JSON.stringify({ type: "events.batch", data: { events: [event("a"), event("b")] } });
  assert.equal(verifyWebhook(SECRET, new Headers(sign(batch)), batch, at(-300))[1]?.data.transfer?.amount, 5n);
});

test("a webhook that is not authentic, recent and well-formed is refused", () => {
  const body = JSON.stringify(event("a"));
  const cases: [string, ...Parameters<typeof verifyWebhook>][] = [
    ["invalid_signature", SECRET, sign(body), `${body} `, at(0)],
    ["invalid_signature", "whsec_b2xk", sign(body), body, at(0)],
    ["invalid_signature", [], sign(body), body, at(0)],
    ["invalid_timestamp", SECRET, sign(body), body, at(301)],
    ["invalid_timestamp", SECRET, sign(body), body, at(-301)],
    ["invalid_secret", "", sign(body), body, at(0)],
    ["invalid_secret", "whsec_", sign(body), body, at(0)],
    ["missing_header", SECRET, {}, body, at(0)],
    ["invalid_body", SECRET, sign("[]"), "[]", at(0)],
  ];
  for (const [code, ...parameters] of cases) assert.throws(() => verifyWebhook(...parameters), { code });
});
