package examples;

import shanraq.client.Client;
import shanraq.client.model.CreateRefund;
import shanraq.client.model.NewTransfer;
import shanraq.client.model.Party;

/** Holds 10.00 EUR for an hour, captures 9.00 EUR and refunds 4.00 EUR. */
public class Holds {
  void main() {
    var ledger = new Client();
    var shop = new Party().name("Alder Supplies");
    var card = new NewTransfer().debitAccountId(2).creditAccountId(1).creditor(shop);
    var hold = ledger.hold(card.amount(1000).timeout(3600));
    var capture = ledger.capture(new NewTransfer().pendingId(hold.id()).amount(900));
    var refund = ledger.refund(capture.id(), new CreateRefund().amount(400));
    IO.println("Refunded " + refund.amount());
  }
}
