package examples;

import shanraq.client.Client;
import shanraq.client.NotDoneException;
import shanraq.client.RefusedException;
import shanraq.client.UnknownException;
import shanraq.client.model.NewTransfer;

/** Tries to pay from an empty account that cannot be overdrawn. */
public class Outcomes {
  void main() {
    var ledger = new Client();
    var empty = ledger.openAccount("Anna Berg", "EUR");
    var id = ledger.newIdBeside(empty); // Store it with the order before the first attempt.
    var payment = new NewTransfer().id(id).debitAccountId(empty).creditAccountId(1);
    try {
      ledger.transfer(payment.amount(500));
      IO.println("Paid");
    } catch (RefusedException e) {
      IO.println("Refused: " + e.reason() + ", new id required: " + e.newIdRequired());
    } catch (NotDoneException e) {
      IO.println("Not paid: " + e.getMessage());
    } catch (UnknownException e) {
      IO.println("Send it again later with the id " + e.ids().getFirst());
    }
  }
}
