import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.cfg.JsonNodeFeature;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.math.BigInteger;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.function.Consumer;
import java.util.function.Supplier;
import shanraq.client.Client;
import shanraq.client.InvalidException;
import shanraq.client.Options;
import shanraq.client.RefusedException;
import shanraq.client.ShanraqException;
import shanraq.client.UnknownException;
import shanraq.client.WebhookException;
import shanraq.client.Webhooks;
import shanraq.client.model.CreateRefund;
import shanraq.client.model.CreateTransaction;
import shanraq.client.model.NewAccount;
import shanraq.client.model.NewTransfer;
import shanraq.client.model.QueryTransfers;

/** Runs the conformance suite's requests, one JSON object per line, through the library. */
public final class Driver {
  private static final ObjectMapper JSON =
      JsonMapper.builder()
          .enable(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS)
          .disable(DeserializationFeature.ACCEPT_FLOAT_AS_INT)
          .disable(JsonNodeFeature.STRIP_TRAILING_BIGDECIMAL_ZEROES)
          .build();

  private static final ExecutorService THREADS = Executors.newCachedThreadPool();

  private final Client client;

  private Driver(Client client) {
    this.client = client;
  }

  /** Answers requests until the end of the input. */
  public static void main(String[] args) throws IOException {
    var options = new Options();
    duration("CONFORMANCE_DEADLINE_MS").ifPresent(options::deadline);
    duration("CONFORMANCE_ATTEMPT_MS").ifPresent(options::attemptTimeout);
    var driver = new Driver(new Client(options));
    var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (var line = input.readLine(); line != null; line = input.readLine()) {
      var request = (ObjectNode) JSON.readTree(line);
      System.out.println(driver.handle(request.remove("op").asText(), request));
    }
    THREADS.shutdown();
  }

  private ObjectNode handle(String operation, ObjectNode request) {
    return switch (operation) {
      case "create_accounts" -> outcome(reply -> createAccounts(request, reply));
      case "transfers" -> transfers(request);
      case "transaction" ->
          write(() -> client.transaction(JSON.convertValue(request, CreateTransaction.class)).id());
      case "hold" -> write(() -> client.hold(transfer(request.get("transfer"))).id());
      case "capture" -> write(() -> client.capture(transfer(request)).id());
      case "void" -> write(() -> client.voidHold(transfer(request)).id());
      case "refund" -> write(() -> refund(request));
      case "balance" -> outcome(reply -> balance(request, reply));
      case "list" -> outcome(reply -> list(request, reply));
      case "new_ids" -> outcome(reply -> newIds(request, reply));
      case "events" -> outcome(reply -> events(request, reply));
      case "verify_webhook" -> verifyWebhook(request);
      default -> throw new IllegalArgumentException("unknown operation " + operation);
    };
  }

  private void createAccounts(JsonNode request, ObjectNode reply) {
    var accounts = List.of(JSON.convertValue(request.get("accounts"), NewAccount[].class));
    client.createAccounts(accounts).stream()
        .filter(account -> !Client.isDone(account.result()))
        .findFirst()
        .ifPresent(account -> reply.put("outcome", "not_done").put("result", account.result()));
  }

  private ObjectNode transfers(JsonNode request) {
    var calls = request.get("transfers").valueStream().map(this::startTransfer).toList();
    var reply = JSON.createObjectNode();
    reply.putArray("outcomes").addAll(calls.stream().map(CompletableFuture::join).toList());
    return reply;
  }

  private CompletableFuture<ObjectNode> startTransfer(JsonNode transfer) {
    Supplier<ObjectNode> call = () -> write(() -> client.transfer(transfer(transfer)).id());
    return CompletableFuture.supplyAsync(call, THREADS);
  }

  private BigInteger refund(ObjectNode request) {
    var original = number(request.remove("transfer_id"));
    return client.refund(original, JSON.convertValue(request, CreateRefund.class)).id();
  }

  private void balance(JsonNode request, ObjectNode reply) {
    reply.put("balance", client.balance(number(request.get("account_id"))).balance().toString());
  }

  private void list(JsonNode request, ObjectNode reply) {
    var filter = new QueryTransfers().order("oldest_first").limit(request.get("page_size").asInt());
    var ids = reply.putArray("ids");
    var amounts = reply.putArray("amounts");
    for (var it : client.accountTransfers(number(request.get("account_id")), filter).toList()) {
      ids.add(it.id().toString());
      amounts.add(it.amount().toString());
    }
  }

  private void newIds(JsonNode request, ObjectNode reply) {
    var ids = reply.putArray("ids");
    var beside = request.get("beside");
    while (ids.size() < request.get("count").asInt()) {
      ids.add((beside == null ? client.newId() : client.newIdBeside(number(beside))).toString());
    }
  }

  private void events(JsonNode request, ObjectNode reply) {
    var events = reply.putArray("events");
    try (var stream = client.events(request.path("cursor").textValue())) {
      var iterator = stream.iterator();
      while (events.size() < request.get("count").asInt()) {
        var event = iterator.next();
        var entry = events.addObject();
        entry.put("id", event.id()).put("type", event.type()).put("cursor", event.cursor());
        if (event.data().transfer() != null) {
          entry.put("transfer_id", event.data().transfer().id().toString());
        }
      }
    }
  }

  private static ObjectNode verifyWebhook(JsonNode request) {
    var headers = new HashMap<String, List<String>>();
    request
        .get("headers")
        .forEachEntry((name, value) -> headers.put(name, List.of(value.asText())));
    var body = request.get("body").asText().getBytes(UTF_8);
    var reply = JSON.createObjectNode();
    try {
      var events = Webhooks.verify(List.of(request.get("secret").asText()), headers, body);
      var ids = reply.put("valid", true).putArray("ids");
      events.forEach(event -> ids.add(event.id()));
    } catch (WebhookException | IllegalArgumentException e) {
      reply.put("valid", false);
    }
    return reply;
  }

  private static ObjectNode write(Supplier<BigInteger> call) {
    return outcome(reply -> reply.put("id", call.get().toString()));
  }

  private static ObjectNode outcome(Consumer<ObjectNode> call) {
    var reply = JSON.createObjectNode().put("outcome", "done");
    try {
      call.accept(reply);
    } catch (IllegalArgumentException e) {
      reply.put("outcome", "not_done");
    } catch (ShanraqException e) {
      reply.put("outcome", e instanceof UnknownException ? "unknown" : "not_done");
      e.ids().stream().findFirst().ifPresent(id -> reply.put("id", id.toString()));
      if (e instanceof RefusedException refused) {
        reply.put("result", refused.result());
        reply.put("conflict", refused.isConflict());
        reply.put("new_id_required", refused.newIdRequired());
      } else if (e instanceof InvalidException invalid) {
        reply.put("status", invalid.problem().status());
      }
    }
    return reply;
  }

  private static NewTransfer transfer(JsonNode fields) {
    return JSON.convertValue(fields, NewTransfer.class);
  }

  private static BigInteger number(JsonNode text) {
    return new BigInteger(text.asText());
  }

  private static Optional<Duration> duration(String variable) {
    return Optional.ofNullable(System.getenv(variable))
        .map(Long::parseLong)
        .map(Duration::ofMillis);
  }
}
