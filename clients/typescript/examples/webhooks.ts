import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import { verifyWebhook, WebhookError } from "shanraq";

const secret = process.env.WEBHOOK_SECRET ?? "";
createServer((request, response) => {
  buffer(request)
    .then((body) => {
      for (const event of verifyWebhook(secret, request.headers, body)) console.log(event.id, event.type);
      response.writeHead(204).end();
    })
    .catch((error: unknown) => response.writeHead(error instanceof WebhookError ? 400 : 500).end());
}).listen(8080, "127.0.0.1");
