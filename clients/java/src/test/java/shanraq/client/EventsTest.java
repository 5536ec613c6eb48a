package shanraq.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static shanraq.client.FakeNode.ok;
import static shanraq.client.FakeNode.problem;

import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import shanraq.client.model.Event;

@Timeout(60)
class EventsTest {
  private static final String SECRET = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

  @Test
  void streamOutlastsOutageAndEndsOnPermanentError() throws Exception {
    try (var node =
            FakeNode.replying(
                ok("{'events':[],'cursor':'a+'}"),
                problem(503, ""),
                ok("{'events':[{'id':'1','type':'future.type'}],'cursor':'b'}"),
                problem(400, ""));
        var stream = node.client().events("now")) {
      assertEquals("future.type", stream.iterator().next().type());
      assertTrue(node.requests.get(0).target().contains("wait=0"));
      assertTrue(node.requests.get(2).target().contains("cursor=a%2B"));
      assertThrows(InvalidException.class, stream.iterator()::next);
    }
  }

  @Test
  void closeEndsWaitingIteration() throws Exception {
    var arrived = new Semaphore(0);
    FakeNode.Handler stall =
        request -> {
          arrived.release();
          new Semaphore(0).acquire();
          return FakeNode.DROP;
        };
    try (var node = new FakeNode(stall)) {
      var stream = node.client().events(null);
      var reader =
          CompletableFuture.supplyAsync(() -> stream.iterator().hasNext() || Thread.interrupted());
      arrived.acquire();
      stream.close();
      assertFalse(reader.get());
    }
  }

  @Test
  void signatureMatchesStandardWebhooksTestVector() {
    var body = "{\"test\": 2432232314}".getBytes(UTF_8);
    assertEquals(
        "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=",
        Webhooks.sign(SECRET, "msg_p5jXN8AQM9LWM0D4loKWxJek.1614265330.", body));
  }

  @Test
  void onlyRecentAuthenticDeliveriesAreAccepted() throws Exception {
    var text = "{'type':'events.batch','data':{'events':[{'id':'a'},{'id':'b'}]}}";
    var body = text.replace('\'', '"').getBytes(UTF_8);
    var headers =
        Map.of(
            "Webhook-Id", List.of("m"),
            "WEBHOOK-TIMESTAMP", List.of("1000"),
            "webhook-signature", List.of("v1,AAAA " + Webhooks.sign(SECRET, "m.1000.", body)));
    var secrets = List.of("whsec_AAAA", SECRET);
    var now = Instant.ofEpochSecond(1300);
    var events = Webhooks.verify(secrets, headers, body, now);
    assertEquals(List.of("a", "b"), events.stream().map(Event::id).toList());

    for (var time : List.of(now.plusSeconds(1), now.minusSeconds(601))) {
      assertThrows(WebhookException.class, () -> Webhooks.verify(secrets, headers, body, time));
    }
    assertThrows(WebhookException.class, () -> Webhooks.verify(secrets, Map.of(), body, now));
    body[body.length - 6] = 'c';
    assertThrows(WebhookException.class, () -> Webhooks.verify(secrets, headers, body, now));
  }
}
