package examples;

import shanraq.client.Client;
import shanraq.client.NotDoneException;
import shanraq.client.RefusedException;
import shanraq.client.UnknownException;
import shanraq.client.model.NewAccount;
import shanraq.client.model.NewTransfer;

/** Tries to pay from an empty account that cannot be overdrawn. */
public class Outcomes {
  void main() {
    var ledger = new Client();
    var account = new NewAccount().ledger(978).code(20).flags("debits_must_not_exceed_credits");
    var empty = ledger.createAccount(account).id();
    var id = ledger.newIdBeside(empty); // Store it with the order before the first attempt.
    var payment = new NewTransfer().id(id).debitAccountId(empty).creditAccountId(1);
    try {
      ledger.transfer(payment.amount(500).ledger(978).code(2));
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
