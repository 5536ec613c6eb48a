package shanraq.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertThrowsExactly;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.params.provider.Arguments.arguments;
import static shanraq.client.FakeNode.CREATED;
import static shanraq.client.FakeNode.DROP;
import static shanraq.client.FakeNode.ok;
import static shanraq.client.FakeNode.problem;
import static shanraq.client.FakeNode.results;

import java.math.BigInteger;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;
import shanraq.client.FakeNode.Reply;
import shanraq.client.model.CreateRefund;
import shanraq.client.model.NewTransfer;
import shanraq.client.model.TransferResult;

@Timeout(60)
class OutcomeTest {
  private static final Reply LONG_OUTAGE = problem(503, ",'retry_after_ms':3600000");

  private static NewTransfer payment() {
    return new NewTransfer().debitAccountId(1).creditAccountId(2).amount(5).ledger(1).code(1);
  }

  static Stream<Arguments> failures() {
    return Stream.of(
        arguments(problem(503, ""), LONG_OUTAGE, NotDoneException.class),
        arguments(problem(429, ""), problem(401, ""), InvalidException.class),
        arguments(DROP, LONG_OUTAGE, UnknownException.class),
        arguments(DROP, problem(401, ""), UnknownException.class),
        arguments(DROP, results("a_future_code"), RefusedException.class),
        arguments(new Reply(502, "Bad Gateway"), LONG_OUTAGE, UnknownException.class),
        arguments(new Reply(504, "{'outcome':'unknown'}"), LONG_OUTAGE, UnknownException.class),
        arguments(ok("{'results':["), LONG_OUTAGE, UnknownException.class),
        arguments(ok("{'results':[]}"), LONG_OUTAGE, UnknownException.class),
        arguments(problem(503, ""), new Reply(307, "moved"), UnknownException.class));
  }

  @ParameterizedTest
  @MethodSource("failures")
  void onlyTheLedgerRemovesDoubt(Reply first, Reply second, Class<ShanraqException> expected)
      throws Exception {
    try (var node = FakeNode.replying(first, second)) {
      var error = assertThrowsExactly(expected, () -> node.client().transfer(payment()));
      assertEquals(List.of(node.requests.get(0), node.requests.get(0)), node.requests);
      var id = Json.number(node.requests.get(0).body().at("/transfers/0"), "id");
      assertEquals(List.of(id), error.ids());
    }
  }

  @Test
  void readsAreNeverUnknown() throws Exception {
    try (var node = FakeNode.replying(new Reply(502, "Bad Gateway"), LONG_OUTAGE)) {
      assertThrowsExactly(NotDoneException.class, () -> node.client().balance(BigInteger.ONE));
    }
  }

  @Test
  void refusedConnectionsHaveNoEffectAndFailOver() throws Exception {
    try (var node = FakeNode.replying(results("exists"));
        var notListening = new Socket()) {
      notListening.bind(new InetSocketAddress("127.0.0.1", 0));
      var dead = "127.0.0.1:" + notListening.getLocalPort();
      var alone = new Client(node.options().addresses(dead).deadline(Duration.ofSeconds(1)));
      assertThrowsExactly(NotDoneException.class, () -> alone.createTransfers(List.of(payment())));

      var transfer = payment();
      var client = new Client(node.options().addresses(dead, node.address()));
      assertEquals("exists", client.transfer(transfer).result());
      assertNull(transfer.id());
    }
  }

  @Test
  void refusalOfRefundEndsDoubt() throws Exception {
    var refusal = problem(422, ",'result':'exceeds_credits','new_id_required':true");
    try (var node = FakeNode.replying(DROP, refusal)) {
      var refund = new CreateRefund().amount(1);
      var error =
          assertThrows(RefusedException.class, () -> node.client().refund(BigInteger.ONE, refund));
      assertEquals("exceeds_credits", error.reason());
      assertTrue(error.newIdRequired());
    }
  }

  @ParameterizedTest
  @CsvSource({"5,exists", "6,exists_with_different_amount"})
  void repeatedChainIsComparedWithStoredTransfers(int amount, String expected) throws Exception {
    var first = payment().id(1).flags("linked");
    var stored = "{'transfers':[" + Json.tree(first) + "," + Json.tree(payment().id(2)) + "]}";
    try (var node = FakeNode.replying(results("exists", "linked_event_failed"), ok(stored))) {
      var results = node.client().createTransfers(List.of(first, payment().id(2).amount(amount)));
      assertEquals(expected, results.get(1).result());
    }
  }

  @Test
  void repeatedChainThatCannotBeReadIsUnknown() throws Exception {
    var chain = List.of(payment().flags("linked"), payment());
    try (var node = FakeNode.replying(results("exists", "linked_event_failed"), problem(403, ""))) {
      assertThrows(UnknownException.class, () -> node.client().createTransfers(chain));
    }
  }

  @Test
  void forbiddenTransferDoesNotFailItsBatch() throws Exception {
    var arrived = new Semaphore(0);
    var gate = new Semaphore(0);
    FakeNode.Handler handler =
        request -> {
          arrived.release();
          gate.acquire();
          var ids = request.body().findValuesAsText("id");
          var codes = Collections.nCopies(ids.size(), "created").toArray(String[]::new);
          return ids.contains("6") ? problem(403, "") : results(codes);
        };
    var threads = Executors.newCachedThreadPool();
    try (var node = new FakeNode(handler)) {
      var patient = Duration.ofMinutes(1);
      var client = new Client(node.options().deadline(patient).attemptTimeout(patient));
      var calls = new ArrayList<Future<TransferResult>>();
      for (int id = 1; id <= 5; id++) {
        var transfer = payment().id(id);
        calls.add(threads.submit(() -> client.transfer(transfer)));
        arrived.acquire(id <= 2 ? 1 : 0); // The first two occupy the senders.
      }
      final var forbidden =
          threads.submit(
              () -> assertThrows(InvalidException.class, () -> client.transfer(payment().id(6))));
      while (client.queuedTransfers() < 4 && !Thread.currentThread().isInterrupted()) {
        Thread.yield();
      }
      gate.release(100);
      for (var call : calls) {
        assertEquals("created", call.get().result());
      }
      assertEquals(403, forbidden.get().problem().status());
      var shared = node.requests.get(2).body().findValuesAsText("id");
      assertEquals(Set.of("3", "4", "5", "6"), Set.copyOf(shared));
    } finally {
      threads.shutdownNow();
    }
  }

  @Test
  void keyFileOverridesKeyAndIsReadAgain(@TempDir Path directory) throws Exception {
    var file = Files.writeString(directory.resolve("key"), "\uFEFF first\r\n"); // With a BOM.
    try (var node = FakeNode.replying(CREATED)) {
      var environment = Map.of("SHANRAQ_KEY", "other", "SHANRAQ_KEY_FILE", file.toString());
      var client = new Client(new Options(environment).addresses(node.address()));
      client.transfer(payment());
      Files.writeString(file, "second");
      client.transfer(payment());
      var sent = node.requests.stream().map(FakeNode.Seen::authorization).toList();
      assertEquals(List.of("Bearer first", "Bearer second"), sent);
    }
  }

  @Test
  void errorsDoNotQuoteSecrets() throws Exception {
    try (var node = FakeNode.replying(CREATED)) {
      var client = new Client(node.options().key("top\nsecret").deadline(Duration.ofMillis(10)));
      var error = assertThrows(NotDoneException.class, () -> client.balance(BigInteger.ONE));
      assertFalse(error.toString().contains("secret"));
      assertNull(error.getCause());

      var options = node.options().addresses("http://user:secret@" + node.address());
      var invalid = assertThrows(IllegalArgumentException.class, () -> new Client(options));
      assertFalse(invalid.toString().contains("secret"));
    }
  }
}
