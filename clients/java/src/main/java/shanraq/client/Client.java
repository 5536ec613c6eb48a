package shanraq.client;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.math.BigInteger;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.Function;
import java.util.stream.Stream;
import shanraq.client.Call.Kind;
import shanraq.client.model.AccountOverdraft;
import shanraq.client.model.AccountPage;
import shanraq.client.model.AccountResult;
import shanraq.client.model.AccountResults;
import shanraq.client.model.AdjustHold;
import shanraq.client.model.Balance;
import shanraq.client.model.Booking;
import shanraq.client.model.CancelResult;
import shanraq.client.model.CancelResults;
import shanraq.client.model.CaptureTransaction;
import shanraq.client.model.CorrectHolder;
import shanraq.client.model.CreateRefund;
import shanraq.client.model.CreateReversal;
import shanraq.client.model.CreateTransaction;
import shanraq.client.model.CreateWebhook;
import shanraq.client.model.CurrencyTotal;
import shanraq.client.model.CustomerTotals;
import shanraq.client.model.HolderCorrected;
import shanraq.client.model.Model;
import shanraq.client.model.NewAccount;
import shanraq.client.model.NewTransfer;
import shanraq.client.model.Payment;
import shanraq.client.model.PaymentPage;
import shanraq.client.model.Preview;
import shanraq.client.model.QueryAccounts;
import shanraq.client.model.QueryPayments;
import shanraq.client.model.QueryTransfers;
import shanraq.client.model.RefundTransaction;
import shanraq.client.model.ReplayWebhook;
import shanraq.client.model.RotateWebhookSecret;
import shanraq.client.model.SetOverdraft;
import shanraq.client.model.StoredAccount;
import shanraq.client.model.StoredTransaction;
import shanraq.client.model.StoredTransfer;
import shanraq.client.model.StoredWebhook;
import shanraq.client.model.TransactionResult;
import shanraq.client.model.TransferPage;
import shanraq.client.model.TransferResult;
import shanraq.client.model.UpdateWebhook;
import shanraq.client.model.VoidTransaction;
import shanraq.client.model.WebhookAttempt;
import shanraq.client.model.WebhookList;

/**
 * A thread-safe client of the ledger. Share one per application; it needs no closing.
 *
 * <p>A call blocks and retries until it is done and returns, or throws {@link NotDoneException} or,
 * for a write, {@link UnknownException}. An interrupt ends it early in the same way. A write
 * without an id gets one, which is in the result or the exception. Arguments are never modified.
 */
public final class Client {
  /** The side on which an account appears in a transfer. */
  public enum Side {
    DEBIT,
    CREDIT,
    BOTH
  }

  private final Duration callTimeout;
  private final Transport transport;
  private final Batcher batcher;
  private final Ids ids;
  private final String idempotencyKey;
  private final boolean review;
  private final boolean prefersTransfer;

  /** Configures a client from the environment. The first call opens a connection. */
  public Client() {
    this(new Options());
  }

  /** Configures a client, or throws IllegalArgumentException for a bad address or TLS file. */
  public Client(Options options) {
    callTimeout = options.deadline;
    transport = new Transport(options);
    ids = new Ids(transport);
    batcher = new Batcher(transport, ids);
    idempotencyKey = null;
    review = false;
    prefersTransfer = false;
  }

  private Client(Client shared, String key, boolean review, boolean prefersTransfer) {
    callTimeout = shared.callTimeout;
    transport = shared.transport;
    ids = shared.ids;
    batcher = shared.batcher;
    idempotencyKey = key;
    this.review = review;
    this.prefersTransfer = prefersTransfer;
  }

  /**
   * Returns a client for one write, which the key identifies permanently. It shares this client's
   * connections.
   *
   * <p>That client makes no ids for the write. The node derives the missing ones from the key.
   */
  public Client withIdempotencyKey(String key) {
    if (!key.matches("[!-~]([ -~]{0,253}[!-~])?")) {
      throw new IllegalArgumentException(
          "the idempotency key must be 1 to 255 ASCII characters without surrounding spaces");
    }
    return new Client(this, key, review, prefersTransfer);
  }

  /**
   * Returns a client whose payments throw {@link WaitingException} after a sanctions hit. It shares
   * this client's connections, but each call is a request of its own.
   */
  public Client withReview() {
    return new Client(this, idempotencyKey, true, prefersTransfer);
  }

  /**
   * Returns a client whose follow-ups of a transfer, such as {@link #refund}, select the transfer
   * if a capture, void, adjustment or refund has the same id. It shares this client's connections.
   */
  public Client withPreferTransfer() {
    return new Client(this, idempotencyKey, review, true);
  }

  /** Makes a time-ordered id for a new customer's first account, on a shard chosen by weight. */
  public BigInteger newId() {
    return ids.byWeight(deadline());
  }

  /** Makes a time-ordered id on the shard of an account or transfer. */
  public BigInteger newIdBeside(BigInteger sibling) {
    return ids.beside(checked(sibling), deadline());
  }

  /** Opens a customer's account, which cannot be overdrawn, and returns its id. */
  public BigInteger openAccount(String name, String currency) {
    return openAccount(name, currency, new NewAccount());
  }

  /**
   * Opens an account with further parts, such as a kind or a number, and returns its id. A second
   * call opens another account, unless it has the same id or key. A part that needs approval throws
   * {@link InvalidException}, or {@link WaitingException} after {@link #withReview}.
   */
  public BigInteger openAccount(String name, String currency, NewAccount parts) {
    var account = Json.parse(Json.bytes(parts), NewAccount.class).name(name).currency(currency);
    return createAccount(account.kind(Objects.requireNonNullElse(parts.kind(), "customer"))).id();
  }

  /** Creates an account unless the same one exists, or throws {@link RefusedException}. */
  public AccountResult createAccount(NewAccount account) {
    var result = createAccounts(List.of(account)).getFirst();
    if (!isDone(result.result())) {
      throw new RefusedException(result.result(), null, null, List.of(result.id()));
    }
    return result;
  }

  /** Creates up to 8,190 accounts. Returns one result each; check them with {@link #isDone}. */
  public List<AccountResult> createAccounts(List<NewAccount> accounts) {
    if (accounts.isEmpty()) {
      return List.of();
    }
    var deadline = deadline();
    var sent = records(accounts, deadline);
    var request =
        Request.post(
            "/v1/accounts",
            Map.of("accounts", sent),
            AccountResults.class,
            reply ->
                reply.results() != null
                    && reply.results().size() == sent.size()
                    && reply.results().stream().allMatch(it -> it != null && it.result() != null));
    var results = write(sent, request, deadline).results();
    for (int i = 0; i < sent.size(); i++) {
      results.get(i).id(adoptId(sent.get(i), results.get(i).id()));
    }
    var codes = results.stream().map(AccountResult::result).toList();
    for (var it :
        Chains.resolve(
            sent, codes, keys -> accountPage("lookup", Map.of("ids", keys), deadline).accounts())) {
      var result = results.get(it.index()).result(it.result());
      result.timestamp(Objects.requireNonNullElse(it.timestamp(), result.timestamp()));
    }
    return results;
  }

  /**
   * Sets how far an account's debits and holds may exceed its posted credits. 0 removes the limit.
   * A raise that needs approval throws {@link InvalidException}, or {@link WaitingException} after
   * {@link #withReview}.
   */
  public AccountOverdraft setOverdraft(BigInteger accountId, BigInteger limit) {
    var path = "/v1/accounts/" + checked(accountId) + "/overdraft";
    var body = new SetOverdraft().limit(limit);
    var request = Request.put(path, body, AccountOverdraft.class, it -> it.accountId() != null);
    return call(Kind.IDEMPOTENT, List.of(), request, deadline());
  }

  /**
   * Corrects the holder of all of a customer's accounts, and returns their ids. An omitted field is
   * kept. A correction that needs approval throws {@link InvalidException}, or {@link
   * WaitingException} after {@link #withReview}.
   */
  public List<BigInteger> correctCustomer(BigInteger customer, CorrectHolder correction) {
    return correct("/v1/customers/" + checked(customer), correction);
  }

  /** {@link #correctCustomer} for one account. */
  public void correctAccount(BigInteger accountId, CorrectHolder correction) {
    correct("/v1/accounts/" + checked(accountId), correction);
  }

  /** Books a transfer once, or throws {@link RefusedException}. Concurrent calls are batched. */
  public TransferResult transfer(NewTransfer transfer) {
    return submit(transfer, null);
  }

  /** Reserves the amount until the hold is captured, is voided or reaches its {@code timeout}. */
  public TransferResult hold(NewTransfer hold) {
    return submit(hold, "pending");
  }

  /** Posts {@code amount} of the hold {@code pendingId}, or else all of it, and frees the rest. */
  public TransferResult capture(NewTransfer capture) {
    return submit(capture, "post_pending_transfer");
  }

  /** Releases the hold {@code pendingId}. */
  public TransferResult voidHold(NewTransfer release) {
    return submit(release, "void_pending_transfer");
  }

  /**
   * {@link #captureTransaction} for one hold. Unlike {@link #capture}, it also works after an
   * earlier capture or an adjustment.
   */
  public Booking captureTransfer(BigInteger holdId, CaptureTransaction capture) {
    return followUp(transferRoute("capture"), holdId, capture);
  }

  /** Releases what remains of a hold, also after a capture or an adjustment. */
  public Booking voidTransfer(BigInteger holdId, VoidTransaction release) {
    return followUp(transferRoute("void"), holdId, release);
  }

  /** Increases or extends a hold. */
  public Booking adjustTransfer(BigInteger holdId, AdjustHold adjustment) {
    return followUp(transferRoute("adjust"), holdId, adjustment);
  }

  /** Submits up to 8,190 transfers. Returns one result each; check them with {@link #isDone}. */
  public List<TransferResult> createTransfers(List<NewTransfer> transfers) {
    if (transfers.isEmpty()) {
      return List.of();
    }
    var deadline = deadline();
    var sent = records(transfers, deadline);
    var results = write(sent, Batcher.request(sent), deadline).results();
    for (int i = 0; i < sent.size(); i++) {
      results.get(i).id(adoptId(sent.get(i), results.get(i).id()));
    }
    var codes = results.stream().map(TransferResult::result).toList();
    for (var it :
        Chains.resolve(
            sent,
            codes,
            keys -> transferPage("lookup", Map.of("ids", keys), deadline).transfers())) {
      var result = results.get(it.index()).result(it.result());
      result.timestamp(Objects.requireNonNullElse(it.timestamp(), result.timestamp()));
    }
    return results;
  }

  /** Returns whether a result code of a batch means that the record is stored as requested. */
  public static boolean isDone(String result) {
    return result.equals("created") || result.equals("exists");
  }

  /** Applies all postings atomically, or throws {@link RefusedException}. */
  public TransactionResult transaction(CreateTransaction transaction) {
    var deadline = deadline();
    var body = Json.tree(transaction);
    if (!body.has("id") && idempotencyKey == null) {
      var debits =
          Json.elements(body.path("postings"))
              .filter(it -> it.path("side").asText().equals("debit"));
      var account = debits.map(it -> Json.number(it, "account_id")).findFirst();
      body.put("id", ids.beside(account.orElse(BigInteger.ZERO), deadline).toString());
    }
    var request =
        Request.post("/v1/transactions", body, TransactionResult.class, it -> it.result() != null);
    var reply = write(List.of(body), request, deadline);
    if (reply.result().equals("committed") || reply.result().equals("already_committed")) {
      return reply;
    }
    var index = reply.failedTransfer();
    var failed =
        index != null && reply.transfers() != null && index < reply.transfers().size()
            ? reply.transfers().get(index)
            : new TransferResult();
    throw new RefusedException(
        reply.result(), failed.reason(), failed.refusedBy(), List.of(adoptId(body, reply.id())));
  }

  /** Returns part or all of a posted transfer's amount, or throws {@link RefusedException}. */
  public Booking refund(BigInteger transferId, CreateRefund refund) {
    return followUp(transferRoute("refunds"), transferId, refund);
  }

  /** Refunds all that remains of a transfer. */
  public Booking reverse(BigInteger transferId, CreateReversal reversal) {
    return followUp(transferRoute("reversal"), transferId, reversal);
  }

  /**
   * Posts a held transaction in full, or else one amount, or one for each account or leg. With
   * {@code isFinal(false)}, the rest stays held.
   */
  public Booking captureTransaction(BigInteger transactionId, CaptureTransaction capture) {
    return followUp("/v1/transactions/%s/capture", transactionId, capture);
  }

  /** Releases a held transaction. */
  public Booking voidTransaction(BigInteger transactionId, VoidTransaction release) {
    return followUp("/v1/transactions/%s/void", transactionId, release);
  }

  /** Increases or extends a held transaction. */
  public Booking adjustTransaction(BigInteger transactionId, AdjustHold adjustment) {
    return followUp("/v1/transactions/%s/adjust", transactionId, adjustment);
  }

  /** Atomically refunds one amount, or the listed accounts or legs, or else all that remains. */
  public Booking refundTransaction(BigInteger transactionId, RefundTransaction refund) {
    return followUp("/v1/transactions/%s/refunds", transactionId, refund);
  }

  /** Refunds all that remains of a transaction. */
  public Booking reverseTransaction(BigInteger transactionId, CreateReversal reversal) {
    return followUp("/v1/transactions/%s/reversal", transactionId, reversal);
  }

  /**
   * Cancels scheduled transfers. Only {@code cancelled} and {@code already_cancelled} mean success.
   */
  public List<CancelResult> cancelTransfers(List<BigInteger> transferIds) {
    if (transferIds.isEmpty()) {
      return List.of();
    }
    var body = Map.of("ids", transferIds.stream().map(id -> checked(id).toString()).toList());
    var request =
        Request.post("/v1/transfers/cancel", body, CancelResults.class, it -> it.results() != null);
    return call(Kind.IDEMPOTENT, transferIds, request, deadline()).results();
  }

  /** Returns what the ledger would answer now, and books nothing. */
  public Preview preview(NewTransfer transfer) {
    var path = "/v1/transfers/preview";
    return read(Request.post(path, transfer, Preview.class, it -> it.accepted() != null));
  }

  /** Returns what the ledger would answer now, and books nothing. */
  public Preview previewTransaction(CreateTransaction transaction) {
    var path = "/v1/transactions/preview";
    return read(Request.post(path, transaction, Preview.class, it -> it.accepted() != null));
  }

  /** Returns a transaction with its state, totals and legs. */
  public StoredTransaction getTransaction(BigInteger id) {
    var path = "/v1/transactions/" + checked(id);
    return read(Request.get(path, StoredTransaction.class, it -> it.transfers() != null));
  }

  /** Returns the payment that a transfer belongs to, with its state, captures and refunds. */
  public Payment getPayment(BigInteger transferId) {
    var path = "/v1/transfers/" + checked(transferId) + "/payment";
    return read(Request.get(path, Payment.class, it -> it.legs() != null));
  }

  /** Lists the payments with exactly this reference, newest first. */
  public Stream<Payment> payments(String reference) {
    var path = "/v1/payments/query";
    Function<ObjectNode, PaymentPage> fetch =
        query -> read(Request.post(path, query, PaymentPage.class, it -> it.payments() != null));
    var first = Json.tree(new QueryPayments().reference(reference));
    return pages(first, fetch, PaymentPage::nextPage).flatMap(page -> page.payments().stream());
  }

  /** Returns an account, or throws {@link InvalidException} with the status 404. */
  public StoredAccount getAccount(BigInteger id) {
    return read(
        Request.get("/v1/accounts/" + checked(id), StoredAccount.class, it -> it.id() != null));
  }

  /** Returns an account's current balance and totals. */
  public Balance balance(BigInteger accountId) {
    var path = "/v1/accounts/" + checked(accountId) + "/balance";
    return read(Request.get(path, Balance.class, it -> it.balance() != null));
  }

  /** Adds up the accounts of a customer that you may read, for each currency. */
  public List<CurrencyTotal> customerTotals(BigInteger customer) {
    var path = "/v1/customers/" + checked(customer) + "/totals";
    return read(Request.get(path, CustomerTotals.class, it -> it.totals() != null)).totals();
  }

  /** Returns an account's entries and balances for a period. */
  public Statement statement(BigInteger accountId, StatementQuery query) {
    var path = "/v1/accounts/" + checked(accountId) + "/statement" + query.encode();
    return read(Request.get(path, Statement.class, it -> it.entries() != null));
  }

  /** Returns a transfer, or throws {@link InvalidException} with the status 404. */
  public StoredTransfer getTransfer(BigInteger id) {
    return read(
        Request.get("/v1/transfers/" + checked(id), StoredTransfer.class, it -> it.id() != null));
  }

  /** Lists an account's matching transfers and expiries. The filter's limit is the page size. */
  public Stream<StoredTransfer> accountTransfers(BigInteger accountId, QueryTransfers filter) {
    return accountTransfers(accountId, filter, Side.BOTH);
  }

  /** Lists the matching transfers and expiries on one side of an account. */
  public Stream<StoredTransfer> accountTransfers(
      BigInteger accountId, QueryTransfers filter, Side side) {
    var path = "/v1/accounts/" + checked(accountId) + "/transfers";
    var first =
        Json.tree(filter).put("debits", side != Side.CREDIT).put("credits", side != Side.DEBIT);
    Function<ObjectNode, TransferPage> fetch =
        query -> {
          var parameters = new HashMap<String, String>();
          query.properties().forEach(it -> parameters.put(it.getKey(), it.getValue().asText()));
          var target = path + Request.query(parameters);
          return read(Request.get(target, TransferPage.class, it -> it.transfers() != null));
        };
    return pages(first, fetch, TransferPage::nextPage).flatMap(page -> page.transfers().stream());
  }

  /** Lists the matching accounts. The filter's limit is the page size. */
  public Stream<StoredAccount> queryAccounts(QueryAccounts filter) {
    return pages(
            Json.tree(filter), it -> accountPage("query", it, deadline()), AccountPage::nextPage)
        .flatMap(page -> page.accounts().stream());
  }

  /** Lists the matching transfers. The filter's limit is the page size. */
  public Stream<StoredTransfer> queryTransfers(QueryTransfers filter) {
    return pages(
            Json.tree(filter), it -> transferPage("query", it, deadline()), TransferPage::nextPage)
        .flatMap(page -> page.transfers().stream());
  }

  /**
   * Follows the events of the given types, or of all but {@code transaction.updated}.
   *
   * @param cursor the cursor of the last event that was handled, null for the beginning, or {@code
   *     "now"} for the time of this call, which then waits for that position
   */
  public EventStream events(String cursor, String... types) {
    return new EventStream(
        transport, cursor == null ? Map.of() : Map.of("cursor", cursor), List.of(types));
  }

  /** Like {@link #events}, but starts at a point in time. */
  public EventStream eventsSince(Instant time, String... types) {
    return new EventStream(transport, Map.of("since", time.toString()), List.of(types));
  }

  /**
   * Registers an endpoint, and returns it with its secret. After an {@link UnknownException}, check
   * {@link #listWebhooks}.
   */
  public StoredWebhook createWebhook(CreateWebhook webhook) {
    return changeWebhook(Kind.ONCE, "/v1/webhooks", webhook);
  }

  /** Returns your webhooks, or everybody's for an operator or auditor. */
  public List<StoredWebhook> listWebhooks() {
    var request = Request.get("/v1/webhooks", WebhookList.class, it -> it.webhooks() != null);
    return read(request).webhooks();
  }

  /** Returns a webhook with its recent deliveries. */
  public StoredWebhook getWebhook(BigInteger id) {
    return read(Request.get(webhookPath(id), StoredWebhook.class, it -> it.state() != null));
  }

  /** Sends a test event, and returns how the endpoint answered. */
  public WebhookAttempt testWebhook(BigInteger id) {
    var path = webhookPath(id) + "/test";
    var request = Request.post(path, Map.of(), WebhookAttempt.class, it -> it.messageId() != null);
    return call(Kind.ONCE, List.of(), request, deadline());
  }

  /** Changes the fields that are set, and keeps the secret and the position. */
  public StoredWebhook updateWebhook(BigInteger id, UpdateWebhook changes) {
    return changeWebhook(Kind.IDEMPOTENT, webhookPath(id) + "/update", changes);
  }

  /** Continues the delivery from another position. */
  public StoredWebhook replayWebhook(BigInteger id, ReplayWebhook start) {
    return changeWebhook(Kind.ONCE, webhookPath(id) + "/replay", start);
  }

  /** Returns the webhook with a new secret. */
  public StoredWebhook rotateWebhookSecret(BigInteger id, RotateWebhookSecret rotation) {
    return changeWebhook(Kind.ONCE, webhookPath(id) + "/rotate", rotation);
  }

  /** Ends the delivery permanently. */
  public StoredWebhook removeWebhook(BigInteger id) {
    return changeWebhook(Kind.IDEMPOTENT, webhookPath(id) + "/remove", Map.of());
  }

  /**
   * Calls any JSON route, and returns its response uninterpreted. Ids and amounts are strings. Only
   * a GET is repeated after a lost response.
   *
   * @param body a model, map or Jackson tree, or null
   */
  public JsonNode request(String method, String path, Object body) {
    return untyped(Kind.ONCE, method, path, body);
  }

  /** Like {@link #request}, but repeats any method after a lost response. */
  public JsonNode idempotentRequest(String method, String path, Object body) {
    return untyped(Kind.IDEMPOTENT, method, path, body);
  }

  int queuedTransfers() {
    return batcher.queued();
  }

  private TransferResult submit(NewTransfer transfer, String flag) {
    var deadline = deadline();
    var body = records(List.of(transfer), deadline).getFirst();
    if (flag != null && !Json.hasFlag(body, flag)) {
      body.withArrayProperty("flags").add(flag);
    }
    var sent = List.of(body);
    var result =
        idempotencyKey == null && !review
            ? Call.run(
                Kind.IDEMPOTENT, Json.ids(sent), deadline, () -> batcher.attempt(body, deadline))
            : write(sent, Batcher.request(sent), deadline).results().getFirst();
    var id = adoptId(body, result.id());
    if (!isDone(result.result())) {
      throw new RefusedException(result.result(), result.reason(), result.refusedBy(), List.of(id));
    }
    return result.id(id);
  }

  /** With a key, a new id would make a repeat a different request. */
  private List<ObjectNode> records(List<? extends Model> models, Deadline deadline) {
    return idempotencyKey == null
        ? ids.assign(models, deadline)
        : models.stream().map(Json::tree).toList();
  }

  /** Returns a record's id. One that was sent without an id gets the one that the node derived. */
  private static BigInteger adoptId(ObjectNode record, BigInteger derived) {
    if (!record.has("id")) {
      if (derived == null) {
        throw new UnknownException("the response lacks a derived id", List.of(), null);
      }
      record.put("id", derived.toString());
    }
    return Json.number(record, "id");
  }

  private List<BigInteger> correct(String holder, CorrectHolder correction) {
    var path = holder + "/corrections";
    var request =
        Request.post(path, correction, HolderCorrected.class, it -> it.accountIds() != null);
    return call(Kind.IDEMPOTENT, List.of(), request, deadline()).accountIds();
  }

  private String transferRoute(String action) {
    return "/v1/transfers/%s/" + action + (prefersTransfer ? "?kind=transfer" : "");
  }

  private Booking followUp(String route, BigInteger original, Model model) {
    var path = route.formatted(checked(original));
    var deadline = deadline();
    var body = Json.tree(model);
    if (!body.has("id") && idempotencyKey == null) {
      body.put("id", ids.beside(original, deadline).toString());
    }
    var request = Request.post(path, body, Booking.class, it -> it.id() != null);
    return write(List.of(body), request, deadline);
  }

  private StoredWebhook changeWebhook(Kind kind, String path, Object body) {
    var request = Request.post(path, body, StoredWebhook.class, it -> it.state() != null);
    return call(kind, List.of(), request, deadline());
  }

  private static String webhookPath(BigInteger id) {
    return "/v1/webhooks/" + checked(id);
  }

  private JsonNode untyped(Kind kind, String method, String path, Object body) {
    if (!path.startsWith("/")) {
      throw new IllegalArgumentException("path must start with /");
    }
    if (method.equals("GET")) {
      return read(Request.get(path, JsonNode.class, it -> true));
    }
    // Only a body lets the transport tell whether a request was sent.
    var json = Json.bytes(body == null ? Map.of() : body);
    var request =
        new Request<>(method, path, json, null, false, Duration.ZERO, JsonNode.class, it -> true);
    return call(kind, List.of(), request, deadline());
  }

  private AccountPage accountPage(String route, Object body, Deadline deadline) {
    var request =
        Request.post("/v1/accounts/" + route, body, AccountPage.class, it -> it.accounts() != null);
    return Call.read(transport, request, deadline);
  }

  private TransferPage transferPage(String route, Object body, Deadline deadline) {
    var request =
        Request.post(
            "/v1/transfers/" + route, body, TransferPage.class, it -> it.transfers() != null);
    return Call.read(transport, request, deadline);
  }

  /** Fetches the first page now, and each further page when the stream reaches it. */
  private static <P> Stream<P> pages(
      ObjectNode query, Function<ObjectNode, P> fetch, Function<P, String> nextPage) {
    return Stream.iterate(
        fetch.apply(query),
        Objects::nonNull,
        page -> {
          var token = nextPage.apply(page);
          return token == null ? null : fetch.apply(query.put("page", token));
        });
  }

  private <T> T read(Request<T> request) {
    return Call.read(transport, request, deadline());
  }

  private <T> T write(List<ObjectNode> records, Request<T> request, Deadline deadline) {
    return call(Kind.IDEMPOTENT, Json.ids(records), request, deadline);
  }

  private <T> T call(Kind kind, List<BigInteger> written, Request<T> request, Deadline deadline) {
    var sent = request.withOptions(idempotencyKey, review);
    Call.Attempt<T> attempt =
        () -> {
          try {
            return transport.send(sent, deadline);
          } catch (Failure failure) {
            if (review && failure.isProposed()) {
              throw new WaitingException(failure.problem.proposal(), written);
            }
            throw failure;
          }
        };
    return Call.run(kind, written, deadline, attempt);
  }

  private Deadline deadline() {
    return Deadline.after(callTimeout);
  }

  private static BigInteger checked(BigInteger id) {
    if (id.signum() < 0 || id.bitLength() > 128) {
      throw new IllegalArgumentException("id must be between 0 and 2^128 - 1, but is " + id);
    }
    return id;
  }
}
