package shanraq.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import java.security.GeneralSecurityException;
import java.security.MessageDigest;
import java.time.Instant;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;
import shanraq.client.model.Event;
import shanraq.client.model.EventPage;

/** Verifies webhook deliveries according to the Standard Webhooks specification. */
public final class Webhooks {
  private static final long TOLERANCE_SECONDS = 300;

  @JsonIgnoreProperties(ignoreUnknown = true)
  private record Batch(EventPage data) {}

  private Webhooks() {}

  /**
   * Returns the events of an authentic delivery.
   *
   * @param secrets the endpoint's {@code whsec_} secret, or both secrets during a rotation
   * @param headers the request's headers, whose names may be in any case
   * @param body the request's body exactly as it was received
   * @throws WebhookException if no signature matches, or the delivery is more than 5 minutes off
   * @throws IllegalArgumentException if a secret is malformed
   */
  public static List<Event> verify(
      List<String> secrets, Map<String, List<String>> headers, byte[] body)
      throws WebhookException {
    return verify(secrets, headers, body, Instant.now());
  }

  static List<Event> verify(
      List<String> secrets, Map<String, List<String>> headers, byte[] body, Instant now)
      throws WebhookException {
    var timestamp = header(headers, "webhook-timestamp");
    if (!timestamp.matches("[0-9]{1,18}")
        || Math.abs(now.getEpochSecond() - Long.parseLong(timestamp)) > TOLERANCE_SECONDS) {
      throw new WebhookException("webhook-timestamp is not within 5 minutes of the current time");
    }
    var prefix = header(headers, "webhook-id") + "." + timestamp + ".";
    var signatures = header(headers, "webhook-signature").split(" ");
    for (var secret : secrets) {
      var expected = sign(secret, prefix, body).getBytes(UTF_8);
      for (var signature : signatures) {
        if (MessageDigest.isEqual(expected, signature.getBytes(UTF_8))) {
          return events(body);
        }
      }
    }
    throw new WebhookException("no signature in webhook-signature matches the secret");
  }

  static String sign(String secret, String prefix, byte[] body) {
    try {
      var key = Base64.getDecoder().decode(secret.strip().replaceFirst("^whsec_", ""));
      var mac = Mac.getInstance("HmacSHA256");
      mac.init(new SecretKeySpec(key, "HmacSHA256"));
      mac.update(prefix.getBytes(UTF_8));
      return "v1," + Base64.getEncoder().encodeToString(mac.doFinal(body));
    } catch (GeneralSecurityException | IllegalArgumentException _) {
      throw new IllegalArgumentException("a webhook secret must be whsec_ followed by Base64");
    }
  }

  private static String header(Map<String, List<String>> headers, String name)
      throws WebhookException {
    var value =
        headers.entrySet().stream()
            .filter(header -> name.equalsIgnoreCase(header.getKey()))
            .flatMap(header -> header.getValue().stream())
            .collect(Collectors.joining(" "));
    if (value.isEmpty()) {
      throw new WebhookException("the header " + name + " is missing");
    }
    return value;
  }

  private static List<Event> events(byte[] body) throws WebhookException {
    var event = Json.parse(body, Event.class);
    if (event == null || event.type() == null) {
      throw new WebhookException("the body is not an event");
    }
    if (!event.type().equals("events.batch")) {
      return List.of(event);
    }
    var batch = Json.parse(body, Batch.class);
    if (batch == null || batch.data() == null || batch.data().events() == null) {
      throw new WebhookException("the body is not a batch of events");
    }
    return batch.data().events();
  }
}
