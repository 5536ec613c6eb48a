package shanraq.client;

import java.math.BigInteger;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;

/**
 * Retries attempts until a call has an outcome.
 *
 * <p>Once an attempt of a write may have been applied, only the ledger's verdict on its ids removes
 * the doubt. Any other end is unknown.
 */
final class Call {
  private static final long BACKOFF_MIN_MS = 20;
  private static final long BACKOFF_MAX_MS = 1000;
  private static final long LAST_ATTEMPT_MS = 250;

  /** One try. */
  interface Attempt<T> {
    T run() throws Failure;
  }

  /** What happens after an attempt that may have been applied. */
  enum Kind {
    /** It is repeated, and leaves no doubt. */
    READ,
    /** It is repeated. */
    IDEMPOTENT,
    /** The call ends as unknown. */
    ONCE
  }

  private Call() {}

  static <T> T read(Transport transport, Request<T> request, Deadline deadline) {
    return run(Kind.READ, List.of(), deadline, () -> transport.send(request, deadline));
  }

  /** Runs a call. The ids are those that it writes, as far as they are known. */
  static <T> T run(Kind kind, List<BigInteger> ids, Deadline deadline, Attempt<T> attempt) {
    if (Thread.currentThread().isInterrupted()) {
      throw new NotDoneException("the thread is interrupted", ids, null);
    }
    boolean inDoubt = false;
    for (long backoffMs = BACKOFF_MIN_MS; ; backoffMs = Math.min(2 * backoffMs, BACKOFF_MAX_MS)) {
      try {
        return attempt.run();
      } catch (Failure failure) {
        inDoubt |= failure.mayHaveApplied && kind != Kind.READ;
        boolean mayRepeat = failure.retryable && !(inDoubt && kind == Kind.ONCE);
        if (!mayRepeat || !pause(failure.retryAfter, backoffMs, deadline)) {
          throw outcome(failure, inDoubt, ids);
        }
      }
    }
  }

  /** Waits before a retry, or returns false if there is to be none. */
  private static boolean pause(Duration retryAfter, long backoffMs, Deadline deadline) {
    // An attempt that the deadline cuts short would turn "not done" into "unknown".
    long reserveMs = Math.min(LAST_ATTEMPT_MS, deadline.length().toMillis() / 4);
    long availableMs = deadline.remaining().toMillis() - reserveMs;
    long minimumMs = Math.max(retryAfter.toMillis(), backoffMs / 2);
    if (minimumMs > availableMs) {
      return false;
    }
    try {
      long jitterMs = ThreadLocalRandom.current().nextLong(backoffMs / 2);
      Thread.sleep(Math.min(minimumMs + jitterMs, availableMs));
      return true;
    } catch (InterruptedException _) {
      Thread.currentThread().interrupt();
      return false;
    }
  }

  /** Such a refusal leaves the id free, and its cause can pass before a delayed attempt arrives. */
  private static boolean isProvisional(String result) {
    return result.equals("transfer_not_refundable")
        || result.equals("exceeds_pending_transfer_amount")
        || result.startsWith("overflows_");
  }

  private static ShanraqException outcome(Failure failure, boolean inDoubt, List<BigInteger> ids) {
    var problem = failure.retryable || failure.mayHaveApplied ? null : failure.problem;
    if (problem != null
        && problem.result() != null
        && !(inDoubt && isProvisional(problem.result()))) {
      boolean newIdRequired = Boolean.TRUE.equals(problem.newIdRequired());
      return new RefusedException(problem.result(), null, problem.refusedBy(), newIdRequired, ids);
    }
    if (inDoubt) {
      return new UnknownException(failure.getMessage(), ids, failure.getCause());
    }
    return problem == null
        ? new NotDoneException(failure.getMessage(), ids, failure.getCause())
        : new InvalidException(failure.getMessage(), problem, ids);
  }
}
