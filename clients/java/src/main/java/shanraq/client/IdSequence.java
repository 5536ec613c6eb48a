package shanraq.client;

import java.math.BigInteger;
import java.security.SecureRandom;

/** Strictly increasing numbers: the time in milliseconds, followed by random bits. */
final class IdSequence {
  private final SecureRandom random = new SecureRandom();
  private final int randomBits;
  private BigInteger last = BigInteger.ZERO;

  IdSequence(int randomBits) {
    this.randomBits = randomBits;
  }

  synchronized BigInteger next(long nowMs) {
    var start = BigInteger.valueOf(nowMs).shiftLeft(randomBits);
    boolean isLater = start.compareTo(last) > 0;
    last = isLater ? start.or(new BigInteger(randomBits, random)) : last.add(BigInteger.ONE);
    return last;
  }
}
