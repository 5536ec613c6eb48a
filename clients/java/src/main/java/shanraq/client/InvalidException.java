package shanraq.client;

import java.math.BigInteger;
import java.util.List;
import shanraq.client.model.Problem;

/** The request is malformed, is not permitted, or names a record that does not exist. */
public final class InvalidException extends NotDoneException {
  private static final long serialVersionUID = 1;

  private final transient Problem problem;

  InvalidException(String message, Problem problem, List<BigInteger> ids) {
    super(message, ids, null);
    this.problem = problem;
  }

  /** Returns the node's problem document, which has the HTTP status and a stable code. */
  public Problem problem() {
    return problem;
  }
}
