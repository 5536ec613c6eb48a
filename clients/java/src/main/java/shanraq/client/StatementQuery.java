package shanraq.client;

import java.time.Instant;
import java.time.LocalDate;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.util.HashMap;
import java.util.Map;

/**
 * Selects what a statement covers, by default everything that was booked until now. Both ends are
 * inclusive. Instances are not thread-safe.
 */
public final class StatementQuery {
  private final Map<String, String> parameters = new HashMap<>(Map.of("format", "json"));

  /** Starts with this whole day. */
  public StatementQuery from(LocalDate day) {
    return with("from", day);
  }

  /** Starts at this time. */
  public StatementQuery from(Instant time) {
    return with("from", time);
  }

  /** Ends with this whole day. */
  public StatementQuery to(LocalDate day) {
    return with("to", day);
  }

  /** Ends at this time. */
  public StatementQuery to(Instant time) {
    return with("to", time);
  }

  /** Sets the zone of the days and of the statement's times. The default is the bank's. */
  public StatementQuery timeZone(ZoneId zone) {
    var normal = zone.normalized();
    return with("time_zone", normal.equals(ZoneOffset.UTC) ? "+00:00" : normal);
  }

  /** Sets whether the open holds are included. */
  public StatementQuery pending(boolean includesHolds) {
    return with("pending", includesHolds);
  }

  String encode() {
    return Request.query(parameters);
  }

  private StatementQuery with(String name, Object value) {
    parameters.put(name, value.toString());
    return this;
  }
}
