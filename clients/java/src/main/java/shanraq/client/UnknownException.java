package shanraq.client;

import java.math.BigInteger;
import java.util.List;

/** The write may or may not have taken effect. Repeat it with the same {@link #ids()}. */
public sealed class UnknownException extends ShanraqException permits WaitingException {
  private static final long serialVersionUID = 1;

  UnknownException(String message, List<BigInteger> ids, Throwable cause) {
    super(
        "the outcome is unknown"
            + (ids.isEmpty() ? ": " : ", so retry with the same ids: ")
            + message,
        ids,
        cause);
  }
}
