package shanraq.client;

import java.math.BigInteger;
import java.util.List;

/** A call that did not end as done. The subclass says whether it may have taken effect. */
public abstract sealed class ShanraqException extends RuntimeException
    permits NotDoneException, UnknownException {
  private static final long serialVersionUID = 1;

  private final BigInteger[] ids;

  ShanraqException(String message, List<BigInteger> ids, Throwable cause) {
    super(message, cause);
    this.ids = ids.toArray(BigInteger[]::new);
  }

  /** Returns the ids of the write in request order, including those that the library made. */
  public List<BigInteger> ids() {
    return List.of(ids);
  }
}
