package examples;

import java.math.BigInteger;
import shanraq.client.Client;
import shanraq.client.model.QueryTransfers;

/** Prints the wallet's history. */
public class Paging {
  void main() {
    var ledger = new Client();
    ledger
        .accountTransfers(BigInteger.TWO, new QueryTransfers().order("oldest_first").limit(2))
        .forEach(transfer -> IO.println(transfer.amount() + " " + transfer.flags()));
  }
}
