package examples;

import shanraq.client.Client;
import shanraq.client.model.NewAccount;
import shanraq.client.model.NewTransfer;

/** Opens two accounts and moves 12.50 EUR between them. */
public class FirstTransfer {
  void main() {
    var ledger = new Client();
    var cash = ledger.openAccount("Cash", "EUR", new NewAccount().id(1).kind("asset"));
    var wallet = ledger.openAccount("Ada Lovelace", "EUR", new NewAccount().id(2));
    var deposit = new NewTransfer().debitAccountId(cash).creditAccountId(wallet);
    ledger.transfer(deposit.amount(1250).remittance("Deposit"));
    IO.println("The wallet holds " + ledger.balance(wallet).balance());
  }
}
