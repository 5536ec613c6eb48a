import assert from "node:assert/strict";
import { test } from "node:test";
import { backoffMs } from "../src/call.js";
import { Client } from "../src/index.js";
import { fakeNode, ok, PAYMENT, problem, raw, reset, results, stall, type Reply } from "./fake-node.js";

const busyForLong = problem(503, { retry_after_ms: 60_000 });
const truncated: Reply = (response) =>
  response.writeHead(200, { "Content-Length": 99 }).write("{", () => response.destroy());

const CASES: [string, Reply[], string][] = [
  ["a lost response, then exists", [reset, results("exists")], "done"],
  ["overload, then created", [problem(429), results("created")], "done"],
  ["a refusal", [results("exceeds_credits")], "RefusedError"],
  ["an unknown result code", [results("from_the_future")], "RefusedError"],
  ["a lost response, then a refusal", [reset, results("id_already_failed")], "RefusedError"],
  ["401", [problem(401)], "InvalidError"],
  ["retry_after_ms past the deadline", [busyForLong], "NotDoneError"],
  ["Retry-After past the deadline", [problem(503, {}, { "Retry-After": "60" })], "NotDoneError"],
  ["a lost response, then 503", [reset, busyForLong], "UnknownError"],
  ["a lost response, then 401", [reset, problem(401)], "UnknownError"],
  ["an unknown outcome, then 503", [problem(504, { outcome: "unknown" }), busyForLong], "UnknownError"],
  ["a proxy's 502, then 503", [raw(502, "Bad Gateway"), busyForLong], "UnknownError"],
  ["a truncated body, then 503", [truncated, busyForLong], "UnknownError"],
  ["a body that is not JSON, then 503", [raw(200, "<html>"), busyForLong], "UnknownError"],
  ["too few results, then 503", [results(), busyForLong], "UnknownError"],
  ["a redirect", [raw(307, "", { Location: "/elsewhere" })], "UnknownError"],
];

for (const [name, replies, expected] of CASES) {
  test(`${name}: ${expected}`, async (t) => {
    const { client, requests } = await fakeNode(t, replies);
    const call = client.transfer({ ...PAYMENT, id: 9n });
    if (expected === "done") assert.equal((await call).id, 9n);
    else await assert.rejects(call, { name: expected, ids: [9n] });
    assert.equal(requests.length, replies.length);
  });
}

test("a retry repeats the body, with the id that the library made", async (t) => {
  const { client, requests } = await fakeNode(t, [reset, results("exists")]);
  const { id } = await client.transfer(PAYMENT);
  assert.ok(requests[0]?.body.includes(`"id":"${id}"`));
  assert.equal(requests[0]?.body, requests[1]?.body);
  assert.match(String(requests[0]?.headers["request-timeout"]), /^\d+ms$/);
});

test("a stall leaves a write unknown, and a read not done", async (t) => {
  const { client } = await fakeNode(t, [stall], { deadlineMs: 500 });
  await assert.rejects(client.transfer(PAYMENT), { name: "UnknownError" });
  await assert.rejects(client.getAccount(1n), { name: "NotDoneError" });
});

test("a refused connection has no effect, and the next address takes over", async (t) => {
  const [down, up] = [await fakeNode(t, []), await fakeNode(t, [busyForLong, results("created")])];
  down.stop();
  const address = [down.address, up.address];
  await assert.rejects(new Client({ address }).transfer(PAYMENT), { name: "NotDoneError" });
  assert.equal((await new Client({ address }).transfer(PAYMENT)).result, "created");
});

test("refusals carry the reason, and whether the id is used up", async (t) => {
  const failed = { result: "id_already_failed", reason: "exceeds_credits", timestamp: "0" };
  const { client } = await fakeNode(t, [
    ok({ result: failed.result, id: "3", transfers: [failed], failed_transfer: 0 }),
    reset,
    problem(422, { result: "exceeds_refundable_amount", new_id_required: false }),
  ]);
  const transaction = client.transaction({ id: 3n, code: 1, postings: [] });
  await assert.rejects(transaction, { result: failed.result, reason: failed.reason, newIdRequired: true, ids: [3n] });
  const refund = client.refund({ transfer_id: 3n, amount: 1n });
  await assert.rejects(refund, { result: "exceeds_refundable_amount", newIdRequired: false });
});

test("the backoff grows to a limit, and is never below the node's delay", () => {
  const failure = { ok: false, message: "", inDoubt: false, retryable: true } as const;
  assert.ok(backoffMs(0, failure) < backoffMs(2, failure));
  assert.ok(backoffMs(5000, failure) <= 1000);
  assert.ok(backoffMs(0, { ...failure, retryAfterMs: 700 }) >= 700);
});
