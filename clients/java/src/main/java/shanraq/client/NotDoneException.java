package shanraq.client;

import java.math.BigInteger;
import java.util.List;

/** The call had no effect. */
public sealed class NotDoneException extends ShanraqException
    permits RefusedException, InvalidException {
  private static final long serialVersionUID = 1;

  NotDoneException(String message, List<BigInteger> ids, Throwable cause) {
    super(message, ids, cause);
  }
}
