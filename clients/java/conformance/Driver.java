package conformance;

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
import java.time.Instant;
import java.time.LocalDate;
import java.time.ZoneId;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.function.BiFunction;
import java.util.function.Consumer;
import java.util.function.Supplier;
import shanraq.client.Client;
import shanraq.client.InvalidException;
import shanraq.client.Options;
import shanraq.client.RefusedException;
import shanraq.client.ShanraqException;
import shanraq.client.StatementQuery;
import shanraq.client.UnknownException;
import shanraq.client.WaitingException;
import shanraq.client.WebhookException;
import shanraq.client.Webhooks;
import shanraq.client.model.AdjustHold;
import shanraq.client.model.Booking;
import shanraq.client.model.CaptureTransaction;
import shanraq.client.model.CorrectHolder;
import shanraq.client.model.CreateRefund;
import shanraq.client.model.CreateReversal;
import shanraq.client.model.CreateTransaction;
import shanraq.client.model.CreateWebhook;
import shanraq.client.model.NewAccount;
import shanraq.client.model.NewTransfer;
import shanraq.client.model.Preview;
import shanraq.client.model.QueryTransfers;
import shanraq.client.model.RefundTransaction;
import shanraq.client.model.ReplayWebhook;
import shanraq.client.model.RotateWebhookSecret;
import shanraq.client.model.UpdateWebhook;
import shanraq.client.model.VoidTransaction;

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
    boolean hasKey = request.has("idempotency_key");
    var keyed = takeOptions(request);
    return switch (operation) {
      case "create_accounts" -> outcome(reply -> createAccounts(request, reply));
      case "open_account" -> write(() -> openAccount(keyed, request));
      case "correct_customer" -> outcome(reply -> correctCustomer(keyed, request, reply));
      case "correct_account" -> outcome(_ -> correctAccount(request));
      case "customer_totals" -> outcome(reply -> customerTotals(request, reply));
      case "create_transfers" -> outcome(reply -> createTransfers(request, reply));
      case "statement" -> outcome(reply -> statement(request, reply));
      case "transfers" -> transfers(request);
      case "transaction" -> transaction(keyed, request);
      case "transactions" -> transactions(request.get("transactions"));
      case "hold" -> write(() -> client.hold(transfer(request.get("transfer"))).id());
      case "capture" -> write(() -> keyed.capture(transfer(request)).id());
      case "void" -> write(() -> keyed.voidHold(transfer(request)).id());
      case "refund" -> followUp(request, CreateRefund.class, keyed::refund);
      case "reverse" -> followUp(request, CreateReversal.class, keyed::reverse);
      case "capture_transaction" ->
          followUp(request, CaptureTransaction.class, keyed::captureTransaction);
      case "void_transaction" -> followUp(request, VoidTransaction.class, keyed::voidTransaction);
      case "refund_transaction" ->
          followUp(request, RefundTransaction.class, keyed::refundTransaction);
      case "reverse_transaction" ->
          followUp(request, CreateReversal.class, keyed::reverseTransaction);
      case "adjust_transaction" -> followUp(request, AdjustHold.class, keyed::adjustTransaction);
      case "capture_transfer" ->
          followUp(request, CaptureTransaction.class, keyed::captureTransfer);
      case "void_transfer" -> followUp(request, VoidTransaction.class, keyed::voidTransfer);
      case "adjust_transfer" -> followUp(request, AdjustHold.class, keyed::adjustTransfer);
      case "transaction_totals" -> outcome(reply -> transactionTotals(request, reply));
      case "set_overdraft" -> outcome(reply -> setOverdraft(keyed, request, reply));
      case "preview" -> preview(() -> client.preview(transfer(request.get("transfer"))));
      case "preview_transaction" ->
          preview(
              () -> client.previewTransaction(JSON.convertValue(request, CreateTransaction.class)));
      case "cancel" -> outcome(reply -> cancel(request, reply));
      case "payments" -> outcome(reply -> payments(request, reply));
      case "transaction_state" -> outcome(reply -> transactionState(request, reply));
      case "request" -> outcome(reply -> reply.set("body", request(keyed, hasKey, request)));
      case "manage_webhook" -> outcome(reply -> manageWebhook(request.get("url").asText(), reply));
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

  private static BigInteger openAccount(Client client, ObjectNode parts) {
    var name = parts.remove("name").asText();
    var currency = parts.remove("currency").asText();
    return client.openAccount(name, currency, JSON.convertValue(parts, NewAccount.class));
  }

  private static void correctCustomer(Client client, ObjectNode request, ObjectNode reply) {
    var customer = number(request.remove("customer"));
    var ids = client.correctCustomer(customer, JSON.convertValue(request, CorrectHolder.class));
    reply.putPOJO("account_ids", ids.stream().map(BigInteger::toString).toList());
  }

  private void correctAccount(ObjectNode request) {
    var id = number(request.remove("account_id"));
    client.correctAccount(id, JSON.convertValue(request, CorrectHolder.class));
  }

  private void customerTotals(JsonNode request, ObjectNode reply) {
    var rows = reply.putArray("totals");
    for (var it : client.customerTotals(number(request.get("customer")))) {
      rows.addArray()
          .add(it.currency())
          .add(it.balance().toString())
          .add(it.available().toString());
    }
  }

  private void createTransfers(JsonNode request, ObjectNode reply) {
    var transfers = List.of(JSON.convertValue(request.get("transfers"), NewTransfer[].class));
    client.createTransfers(transfers).stream()
        .filter(transfer -> !Client.isDone(transfer.result()))
        .findFirst()
        .ifPresent(transfer -> reply.put("outcome", "not_done").put("result", transfer.result()));
  }

  private void statement(JsonNode request, ObjectNode reply) {
    var query = new StatementQuery().pending(request.has("pending"));
    if (request.has("from")) {
      query.from(LocalDate.parse(request.get("from").asText()));
      query.timeZone(ZoneId.of(request.get("time_zone").asText()));
    }
    var to = request.path("to").asText();
    if (to.contains("T")) {
      query.to(Instant.parse(to));
    } else if (!to.isEmpty()) {
      query.to(LocalDate.parse(to));
    }
    var found = client.statement(number(request.get("account_id")), query);
    reply.put("owner", found.owner()).put("from_s", found.from().toEpochSecond());
    reply.put("closing_balance", found.closingBalance().toPlainString());
    var entries = reply.putArray("entries");
    for (var it : found.entries()) {
      var row = entries.addArray().add(it.transferId().toString()).add(it.status());
      row.add(it.direction()).add(it.amount().toPlainString());
      row.add(it.remittance()).add(it.endToEndId());
    }
  }

  private ObjectNode transfers(JsonNode request) {
    var calls = new ArrayList<CompletableFuture<ObjectNode>>();
    request.get("transfers").forEach(it -> calls.add(startTransfer((ObjectNode) it)));
    return outcomes(calls);
  }

  private ObjectNode transactions(JsonNode requests) {
    var start = new CompletableFuture<Client>();
    var calls = new ArrayList<CompletableFuture<ObjectNode>>();
    for (var fields : requests) {
      calls.add(CompletableFuture.supplyAsync(() -> transaction(start.join(), fields), THREADS));
    }
    start.complete(client);
    return outcomes(calls);
  }

  private static ObjectNode transaction(Client client, JsonNode fields) {
    return write(() -> client.transaction(JSON.convertValue(fields, CreateTransaction.class)).id());
  }

  private static ObjectNode outcomes(List<CompletableFuture<ObjectNode>> calls) {
    var reply = JSON.createObjectNode();
    reply.putArray("outcomes").addAll(calls.stream().map(CompletableFuture::join).toList());
    return reply;
  }

  private CompletableFuture<ObjectNode> startTransfer(ObjectNode fields) {
    Supplier<ObjectNode> call =
        () -> write(() -> takeOptions(fields).transfer(transfer(fields)).id());
    return CompletableFuture.supplyAsync(call, THREADS);
  }

  private Client takeOptions(ObjectNode fields) {
    var key = fields.remove("idempotency_key");
    var base = fields.remove("review") == null ? client : client.withReview();
    base = fields.remove("prefer_transfer") == null ? base : base.withPreferTransfer();
    return key == null ? base : base.withIdempotencyKey(key.asText());
  }

  private static <T> ObjectNode followUp(
      ObjectNode request, Class<T> type, BiFunction<BigInteger, T, Booking> call) {
    var original = request.remove(request.has("transfer_id") ? "transfer_id" : "transaction_id");
    return write(() -> call.apply(number(original), JSON.convertValue(request, type)).id());
  }

  private static ObjectNode preview(Supplier<Preview> call) {
    return outcome(reply -> reply.setAll(JSON.<ObjectNode>valueToTree(call.get())));
  }

  private static JsonNode request(Client client, boolean isIdempotent, JsonNode request) {
    var method = request.get("method").asText();
    var path = request.get("path").asText();
    return isIdempotent
        ? client.idempotentRequest(method, path, request.get("body"))
        : client.request(method, path, request.get("body"));
  }

  private void cancel(JsonNode request, ObjectNode reply) {
    var ids = List.of(JSON.convertValue(request.get("ids"), BigInteger[].class));
    var results = reply.putArray("results");
    client.cancelTransfers(ids).forEach(it -> results.add(it.result()));
  }

  private void payments(JsonNode request, ObjectNode reply) {
    var states = reply.putArray("states");
    var ids = reply.putArray("ids");
    for (var payment : client.payments(request.get("reference").asText()).toList()) {
      states.add(payment.state());
      ids.add(payment.legs().getFirst().id().toString());
    }
  }

  private void transactionState(JsonNode request, ObjectNode reply) {
    var legs = client.getTransaction(number(request.get("id"))).transfers();
    reply.put("state", client.getPayment(legs.getFirst().id()).state());
  }

  private void transactionTotals(JsonNode request, ObjectNode reply) {
    var stored = client.getTransaction(number(request.get("id")));
    reply
        .put("state", stored.state())
        .setAll(JSON.<ObjectNode>valueToTree(stored.totals().getFirst()));
  }

  private static void setOverdraft(Client client, JsonNode request, ObjectNode reply) {
    var id = number(request.get("account_id"));
    client.setOverdraft(id, number(request.get("amount")));
    reply.setAll(JSON.<ObjectNode>valueToTree(client.getAccount(id)));
  }

  private void manageWebhook(String url, ObjectNode reply) {
    var created = client.createWebhook(new CreateWebhook().url(url).types("hold.placed"));
    var id = created.id();
    client.updateWebhook(id, new UpdateWebhook().types(List.of()).batchMax(7));
    client.replayWebhook(id, new ReplayWebhook().cursor("now"));
    var rotated = client.rotateWebhookSecret(id, new RotateWebhookSecret().overlapHours(0));
    reply.putArray("secrets").add(created.secret()).add(rotated.secret());
    reply.put("test_error", client.testWebhook(id).error());
    reply.putPOJO("types", client.getWebhook(id).types());
    reply.putPOJO("batch_maxes", client.listWebhooks().stream().map(it -> it.batchMax()).toList());
    reply.put("state", client.removeWebhook(id).state());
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
    var types =
        request.has("types")
            ? JSON.convertValue(request.get("types"), String[].class)
            : new String[0];
    try (var stream = client.events(request.path("cursor").textValue(), types)) {
      if (request.has("transfer")) {
        client.transfer(transfer(request.get("transfer")));
      }
      var iterator = stream.iterator();
      while (events.size() < request.get("count").asInt()) {
        var event = iterator.next();
        var entry = events.addObject();
        entry.put("id", event.id()).put("type", event.type()).put("cursor", event.cursor());
        if (event.data().transfer() != null) {
          entry.put("transfer_id", event.data().transfer().id().toString());
        }
        if (event.data().transaction() != null) {
          entry.put("state", event.data().transaction().state());
        }
      }
    }
  }

  private static ObjectNode verifyWebhook(JsonNode request) {
    var headers = new HashMap<String, List<String>>();
    request
        .get("headers")
        .properties()
        .forEach(it -> headers.put(it.getKey(), List.of(it.getValue().asText())));
    var body = request.get("body").asText().getBytes(UTF_8);
    var reply = JSON.createObjectNode();
    try {
      var events = Webhooks.verify(List.of(request.get("secret").asText()), headers, body);
      var ids = reply.put("valid", true).putArray("ids");
      events.forEach(event -> ids.add(event.id()));
    } catch (WebhookException | IllegalArgumentException _) {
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
    } catch (IllegalArgumentException _) {
      reply.put("outcome", "not_done");
    } catch (ShanraqException e) {
      reply.put("outcome", e instanceof UnknownException ? "unknown" : "not_done");
      e.ids().stream().findFirst().ifPresent(id -> reply.put("id", id.toString()));
      switch (e) {
        case RefusedException refused -> {
          reply.put("result", refused.result());
          reply.put("conflict", refused.isConflict());
          reply.put("new_id_required", refused.newIdRequired());
        }
        case WaitingException waiting -> reply.put("proposal", waiting.proposal());
        case InvalidException invalid -> reply.put("status", invalid.problem().status());
        default -> {}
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
