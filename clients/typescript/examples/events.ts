import { Client } from "shanraq";

const client = new Client();
for await (const event of client.events()) {
  console.log(event.type, event.data.transfer?.amount, event.cursor);
  if (event.type === "hold.voided") break;
}
