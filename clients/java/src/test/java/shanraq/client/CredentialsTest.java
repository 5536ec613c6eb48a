package shanraq.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static shanraq.client.FakeNode.CREATED;
import static shanraq.client.FakeNode.problem;
import static shanraq.client.FakeNode.results;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import shanraq.client.model.NewTransfer;

@Timeout(60)
class CredentialsTest {
  private final ThreadLocal<String> current = ThreadLocal.withInitial(() -> "service");

  private static Client client(FakeNode node, Supplier<String> token) {
    var timeout = Duration.ofMinutes(1);
    return new Client(node.options().token(token).deadline(timeout).attemptTimeout(timeout));
  }

  private Runnable payment(Client client, int id) {
    return () -> {
      current.set("user-" + id % 2);
      client.transfer(new NewTransfer().id(id).amount(5));
    };
  }

  @ParameterizedTest
  @ValueSource(ints = {403, 503})
  void splitAndRetriedBatchesKeepEachCallersToken(int status) throws Exception {
    var arrived = new AtomicInteger();
    var rejected = new AtomicBoolean();
    var gate = new CountDownLatch(1);
    FakeNode.Handler handler =
        request -> {
          int count = request.body().get("transfers").size();
          arrived.addAndGet(count);
          gate.await();
          var codes = Collections.nCopies(count, "created").toArray(String[]::new);
          return count > 1 && !rejected.getAndSet(true) ? problem(status, "") : results(codes);
        };
    var threads = Executors.newCachedThreadPool();
    try (var node = new FakeNode(handler)) {
      var client = client(node, current::get);
      var calls = new ArrayList<Future<?>>();
      for (int id = 1; id <= 12; id++) {
        calls.add(threads.submit(payment(client, id)));
      }
      while (arrived.get() + client.queuedTransfers() < calls.size()
          && !Thread.currentThread().isInterrupted()) {
        Thread.yield();
      }
      gate.countDown();
      for (var call : calls) {
        call.get();
      }
      for (var request : node.requests) {
        for (var id : request.body().findValuesAsText("id")) {
          assertEquals("Bearer user-" + Integer.parseInt(id) % 2, request.authorization());
        }
      }
      assertTrue(rejected.get());
    } finally {
      threads.shutdownNow();
    }
  }

  @ParameterizedTest
  @CsvSource({"old valid,old valid", "old old,old", "old wrong valid,old wrong"})
  void rejectedTokenIsRenewedOnce(String tokens, String sent) throws Exception {
    FakeNode.Handler handler =
        request -> request.authorization().equals("Bearer valid") ? CREATED : problem(401, "");
    try (var node = new FakeNode(handler)) {
      var payment = payment(client(node, List.of(tokens.split(" ")).iterator()::next), 1);
      if (sent.endsWith("valid")) {
        payment.run();
      } else {
        assertThrows(InvalidException.class, payment::run);
      }
      var seen = node.requests.stream().map(it -> it.authorization().replace("Bearer ", ""));
      assertEquals(List.of(sent.split(" ")), seen.toList());
    }
  }
}
