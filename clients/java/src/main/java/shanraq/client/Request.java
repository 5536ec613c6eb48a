package shanraq.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLEncoder;
import java.time.Duration;
import java.util.Map;
import java.util.StringJoiner;
import java.util.function.Predicate;

/**
 * A request. Its body and its idempotency key may be null.
 *
 * @param longPoll how long the node may wait for news, in addition to the attempt's timeout
 * @param isComplete tells the node's response from other JSON, such as that of a proxy
 */
record Request<T>(
    String method,
    String path,
    byte[] body,
    String idempotencyKey,
    boolean review,
    Duration longPoll,
    Class<T> type,
    Predicate<T> isComplete) {

  static <T> Request<T> get(String path, Class<T> type, Predicate<T> isComplete) {
    return new Request<>("GET", path, null, null, false, Duration.ZERO, type, isComplete);
  }

  static <T> Request<T> post(String path, Object body, Class<T> type, Predicate<T> isComplete) {
    return new Request<>(
        "POST", path, Json.bytes(body), null, false, Duration.ZERO, type, isComplete);
  }

  static <T> Request<T> put(String path, Object body, Class<T> type, Predicate<T> isComplete) {
    return new Request<>(
        "PUT", path, Json.bytes(body), null, false, Duration.ZERO, type, isComplete);
  }

  Request<T> withOptions(String key, boolean review) {
    return new Request<>(method, path, body, key, review, longPoll, type, isComplete);
  }

  static String query(Map<String, String> parameters) {
    var query = new StringJoiner("&", "?", "").setEmptyValue("");
    parameters.forEach((name, value) -> query.add(name + "=" + URLEncoder.encode(value, UTF_8)));
    return query.toString();
  }
}
