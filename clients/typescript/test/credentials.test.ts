import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { test } from "node:test";
import { createAll, fakeNode, ok, PAYMENT, problem, sentIds, type Received, type Reply } from "./fake-node.js";

const current = new AsyncLocalStorage<string>();
const SHARED = { token: () => current.getStore() ?? "service", deadlineMs: 60_000, attemptTimeoutMs: 60_000 };

const tokenOf = ({ headers }: Received) => headers.authorization?.replace("Bearer ", "");

function authenticated(reply: Reply): Reply {
  return (response, request) => {
    (tokenOf(request) === "valid" ? reply : problem(401))(response, request);
  };
}

for (const [name, status] of [
  ["split", 403],
  ["retried", 503],
] as const) {
  test(`a batch that is ${name} keeps each caller's token`, async (t) => {
    const { client, requests } = await fakeNode(t, [problem(status), createAll], SHARED);
    const owner = (id: bigint) => `user-${String(id % 3n)}`;
    const ids = Array.from({ length: 30 }, (_, index) => BigInt(index + 1));
    await Promise.all(ids.map((id) => current.run(owner(id), () => client.transfer({ ...PAYMENT, id }))));
    for (const request of requests) {
      for (const id of sentIds(request)) assert.equal(tokenOf(request), owner(BigInt(id)));
    }
    assert.equal(requests.map(sentIds)[0]?.length, 10);
  });
}

test("a caller without a token does not get another's", async (t) => {
  const token = () => current.getStore() as string;
  const { client } = await fakeNode(t, [authenticated(createAll)], { ...SHARED, token });
  await Promise.all([
    current.run("valid", () => client.transfer(PAYMENT)),
    assert.rejects(client.transfer(PAYMENT), { name: "InvalidError" }),
  ]);
});

test("a stuck token callback fails only its own caller", async (t) => {
  const token = () => current.getStore() ?? new Promise<string>(() => undefined);
  const { client } = await fakeNode(t, [createAll], { ...SHARED, token });
  await Promise.all([
    current.run("valid", () => client.transfer(PAYMENT)),
    assert.rejects(client.transfer(PAYMENT, { deadlineMs: 1 }), { name: "NotDoneError" }),
  ]);
});

test("an invalid token does not fail another caller's read of the placement", async (t) => {
  const { client } = await fakeNode(t, [authenticated(ok({ shards: [] }))], SHARED);
  await Promise.all([
    assert.rejects(client.newId(), { name: "InvalidError" }),
    current.run("valid", () => client.newId()),
  ]);
});

for (const { tokens, sent } of [
  { tokens: ["old", "valid"], sent: ["old", "valid"] },
  { tokens: ["old", "old"], sent: ["old"] },
  { tokens: ["old", "wrong", "valid"], sent: ["old", "wrong"] },
]) {
  test(`a rejected token is renewed once: ${tokens.join()}`, async (t) => {
    const token = () => tokens.shift() ?? "";
    const { client, requests } = await fakeNode(t, [authenticated(createAll)], { ...SHARED, token });
    const call = client.transfer(PAYMENT);
    await (sent.includes("valid") ? call : assert.rejects(call, { name: "InvalidError" }));
    assert.deepEqual(requests.map(tokenOf), sent);
  });
}
