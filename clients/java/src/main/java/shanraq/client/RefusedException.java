package shanraq.client;

import java.math.BigInteger;
import java.util.List;
import java.util.Set;

/** The ledger evaluated the write and refused it, for example for lack of funds. */
public final class RefusedException extends NotDoneException {
  private static final long serialVersionUID = 1;

  /** Batch results have no {@code new_id_required}, so this repeats the ledger's rule. */
  private static final Set<String> CONSUMES_ID =
      Set.of(
          "credit_account_already_closed",
          "credit_account_not_found",
          "debit_account_already_closed",
          "debit_account_not_found",
          "exceeds_credits",
          "exceeds_debits",
          "id_already_failed",
          "pending_transfer_not_found");

  private final String result;
  private final String reason;
  private final String refusedBy;
  private final boolean newIdRequired;

  RefusedException(String result, String reason, String refusedBy, List<BigInteger> ids) {
    this(result, reason, refusedBy, CONSUMES_ID.contains(result), ids);
  }

  RefusedException(
      String result, String reason, String refusedBy, boolean newIdRequired, List<BigInteger> ids) {
    super(message(reason == null ? result : reason), ids, null);
    this.result = result;
    this.reason = reason == null ? result : reason;
    this.refusedBy = refusedBy;
    // Older nodes ask for a new id after a conflict, which would pay twice.
    this.newIdRequired = newIdRequired && !isConflict();
  }

  private static String message(String reason) {
    var advice = "; a different request has used this id or key, so look up what it did";
    return "the ledger refused the request: " + (isConflict(reason) ? reason + advice : reason);
  }

  private static boolean isConflict(String result) {
    return result.startsWith("exists_with_different_");
  }

  /** Returns whether something different is already booked under the id. If so, look it up. */
  public boolean isConflict() {
    return isConflict(result);
  }

  /** Returns the ledger's result code, which may be one that this library does not know. */
  public String result() {
    return result;
  }

  /** Returns the original failure behind {@code id_already_failed}, and otherwise the result. */
  public String reason() {
    return reason;
  }

  /** Returns the control that refused the transfer, such as {@code limit}, or null. */
  public String refusedBy() {
    return refusedBy;
  }

  /** Returns whether the refusal used up the id, so that a new attempt needs another one. */
  public boolean newIdRequired() {
    return newIdRequired;
  }
}
