package shanraq.client;

import java.net.http.HttpResponse;
import java.time.Duration;
import java.time.Instant;
import java.time.ZonedDateTime;
import java.time.format.DateTimeFormatter;
import java.time.format.DateTimeParseException;
import shanraq.client.model.Problem;

/** The failure of one attempt. {@link Call} decides what it means for the call. */
final class Failure extends Exception {
  private static final long serialVersionUID = 1;
  private static final String IDEMPOTENCY_KEY_REUSED = "API-0015";
  private static final String APPROVAL_REQUIRED = "API-0060";

  final boolean mayHaveApplied;
  final boolean retryable;
  final Duration retryAfter;

  /** The HTTP status, or 0 without a response. */
  final int status;

  /** The node's problem document, or null. */
  final transient Problem problem;

  /** A failure without a usable response, which a retry may fix. */
  Failure(String message, boolean mayHaveApplied, Throwable cause) {
    this(message, mayHaveApplied, true, Duration.ZERO, 0, null, cause);
  }

  private Failure(
      String message,
      boolean mayHaveApplied,
      boolean retryable,
      Duration retryAfter,
      int status,
      Problem problem,
      Throwable cause) {
    super(message, cause, false, false);
    this.mayHaveApplied = mayHaveApplied;
    this.retryable = retryable;
    this.retryAfter = retryAfter;
    this.status = status;
    this.problem = problem;
  }

  /** A failure before sending, which a retry cannot fix. */
  static Failure permanent(String message, Throwable cause) {
    return new Failure(message, false, false, Duration.ZERO, 0, null, cause);
  }

  static Failure of(HttpResponse<byte[]> response) {
    int status = response.statusCode();
    boolean retryable = status / 100 == 2 || status == 408 || status == 429 || status >= 500;
    var delay =
        response.headers().firstValue("Retry-After").map(Failure::delay).orElse(Duration.ZERO);
    var problem = Json.parse(response.body(), Problem.class);
    if (status < 400 || problem == null || problem.outcome() == null) {
      var message = "HTTP " + status + " with a body that is not the node's response";
      // A proxy that finds a body too large has not forwarded all of it.
      return new Failure(message, status != 413, retryable, delay, status, null, null);
    }
    if (IDEMPOTENCY_KEY_REUSED.equals(problem.code())) {
      problem.result("exists_with_different_request");
    }
    return new Failure(
        "HTTP " + status + " " + problem.code() + ": " + problem.detail(),
        !problem.outcome().equals("nothing_done"),
        retryable,
        problem.retryAfterMs() == null ? delay : Duration.ofMillis(problem.retryAfterMs()),
        status,
        problem.status(status),
        null);
  }

  boolean isProposed() {
    return problem != null
        && APPROVAL_REQUIRED.equals(problem.code())
        && problem.proposal() != null;
  }

  boolean isUnauthenticated() {
    return !mayHaveApplied && problem != null && problem.status() == 401;
  }

  private static Duration delay(String header) {
    if (header.matches("[0-9]{1,15}")) {
      return Duration.ofSeconds(Long.parseLong(header));
    }
    try {
      var time = ZonedDateTime.parse(header, DateTimeFormatter.RFC_1123_DATE_TIME);
      return Duration.between(Instant.now(), time.toInstant());
    } catch (DateTimeParseException _) {
      return Duration.ZERO;
    }
  }
}
