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

  final boolean mayHaveApplied;
  final boolean retryable;
  final Duration retryAfter;

  /** The node's problem document, or null. */
  final transient Problem problem;

  /** A failure without a usable response, which a retry may fix. */
  Failure(String message, boolean mayHaveApplied, Throwable cause) {
    this(message, mayHaveApplied, true, Duration.ZERO, null, cause);
  }

  private Failure(
      String message,
      boolean mayHaveApplied,
      boolean retryable,
      Duration retryAfter,
      Problem problem,
      Throwable cause) {
    super(message, cause, false, false);
    this.mayHaveApplied = mayHaveApplied;
    this.retryable = retryable;
    this.retryAfter = retryAfter;
    this.problem = problem;
  }

  /** A failure before sending, which a retry cannot fix. */
  static Failure permanent(String message, Throwable cause) {
    return new Failure(message, false, false, Duration.ZERO, null, cause);
  }

  static Failure of(HttpResponse<byte[]> response) {
    int status = response.statusCode();
    boolean retryable = status / 100 == 2 || status == 408 || status == 429 || status >= 500;
    var delay =
        response.headers().firstValue("Retry-After").map(Failure::delay).orElse(Duration.ZERO);
    var problem = Json.parse(response.body(), Problem.class);
    if (status < 400 || problem == null || problem.outcome() == null) {
      var message = "HTTP " + status + " with a body that is not the node's response";
      return new Failure(message, true, retryable, delay, null, null);
    }
    return new Failure(
        "HTTP " + status + " " + problem.code() + ": " + problem.detail(),
        !problem.outcome().equals("nothing_done"),
        retryable,
        problem.retryAfterMs() == null ? delay : Duration.ofMillis(problem.retryAfterMs()),
        problem.status(status),
        null);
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
    } catch (DateTimeParseException e) {
      return Duration.ZERO;
    }
  }
}
