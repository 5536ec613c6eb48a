package examples;

import shanraq.client.Client;
import shanraq.client.model.NewAccount;
import shanraq.client.model.NewTransfer;

/** Creates two accounts and moves 12.50 EUR between them. */
public class FirstTransfer {
  void main() {
    var ledger = new Client();
    var bank = ledger.createAccount(new NewAccount().id(1).ledger(978).code(10)).id();
    var wallet = ledger.createAccount(new NewAccount().id(2).ledger(978).code(20)).id();
    var deposit = new NewTransfer().debitAccountId(bank).creditAccountId(wallet);
    ledger.transfer(deposit.amount(1250).ledger(978).code(1));
    IO.println("The wallet holds " + ledger.balance(wallet).balance());
  }
}
