package examples;

import java.math.BigInteger;
import shanraq.client.Client;
import shanraq.client.StatementQuery;
import shanraq.client.model.QueryTransfers;

/** Prints the wallet's history, and the closing balance of its statement. */
public class Paging {
  void main() {
    var ledger = new Client();
    ledger
        .accountTransfers(BigInteger.TWO, new QueryTransfers().order("oldest_first").limit(2))
        .forEach(transfer -> IO.println(transfer.amount() + " " + transfer.flags()));
    IO.println(ledger.statement(BigInteger.TWO, new StatementQuery()).closingBalance()); // 7.50
  }
}
