import java.math.BigInteger;
import shanraq.client.Client;
import shanraq.client.model.QueryTransfers;

/** Prints the wallet's history. */
public class Paging {
  /** Runs the example. */
  public static void main(String[] args) {
    var ledger = new Client();
    ledger
        .accountTransfers(BigInteger.TWO, new QueryTransfers().order("oldest_first").limit(2))
        .forEach(transfer -> System.out.println(transfer.amount() + " " + transfer.flags()));
  }
}
