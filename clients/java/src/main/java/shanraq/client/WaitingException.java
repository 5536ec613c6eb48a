package shanraq.client;

import java.math.BigInteger;
import java.util.List;

/** The write waits for review, and the node may book it later. Never send it under other ids. */
public final class WaitingException extends UnknownException {
  private static final long serialVersionUID = 1;

  private final String proposal;

  WaitingException(String proposal, List<BigInteger> ids) {
    super(
        "the request waits for review as proposal " + proposal + "; never send it under other ids",
        ids,
        null);
    this.proposal = proposal;
  }

  /** Returns the number of the proposal that holds the request. */
  public String proposal() {
    return proposal;
  }
}
