package shanraq.client;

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
import shanraq.client.model.AccountPage;
import shanraq.client.model.AccountResult;
import shanraq.client.model.AccountResults;
import shanraq.client.model.Balance;
import shanraq.client.model.Booking;
import shanraq.client.model.CreateRefund;
import shanraq.client.model.CreateTransaction;
import shanraq.client.model.NewAccount;
import shanraq.client.model.NewTransfer;
import shanraq.client.model.QueryAccounts;
import shanraq.client.model.QueryTransfers;
import shanraq.client.model.StoredAccount;
import shanraq.client.model.StoredTransfer;
import shanraq.client.model.TransactionResult;
import shanraq.client.model.TransferPage;
import shanraq.client.model.TransferResult;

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

  /** Configures a client from the environment. The first call opens a connection. */
  public Client() {
    this(new Options());
  }

  /** Configures a client, or throws IllegalArgumentException for a bad address or TLS file. */
  public Client(Options options) {
    callTimeout = options.deadline;
    transport = new Transport(options);
    batcher = new Batcher(transport);
    ids = new Ids(transport);
  }

  /** Makes a time-ordered id for a new customer's first account, on a shard chosen by weight. */
  public BigInteger newId() {
    return ids.byWeight(deadline());
  }

  /** Makes a time-ordered id on the shard of an account or transfer. */
  public BigInteger newIdBeside(BigInteger sibling) {
    return ids.beside(checked(sibling), deadline());
  }

  /** Creates an account unless the same one exists, or throws {@link RefusedException}. */
  public AccountResult createAccount(NewAccount account) {
    var result = createAccounts(List.of(account)).get(0);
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
    var sent = ids.assign(accounts, deadline);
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
      results.get(i).id(Json.number(sent.get(i), "id"));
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

  /** Submits up to 8,190 transfers. Returns one result each; check them with {@link #isDone}. */
  public List<TransferResult> createTransfers(List<NewTransfer> transfers) {
    if (transfers.isEmpty()) {
      return List.of();
    }
    var deadline = deadline();
    var sent = ids.assign(transfers, deadline);
    var results = write(sent, Batcher.request(sent), deadline).results();
    for (int i = 0; i < sent.size(); i++) {
      results.get(i).id(Json.number(sent.get(i), "id"));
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
    if (!body.has("id")) {
      var debits =
          body.path("postings")
              .valueStream()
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
        reply.result(), failed.reason(), failed.refusedBy(), Json.ids(List.of(body)));
  }

  /** Returns part or all of a posted transfer's amount, or throws {@link RefusedException}. */
  public Booking refund(BigInteger transferId, CreateRefund refund) {
    var path = "/v1/transfers/" + checked(transferId) + "/refunds";
    var deadline = deadline();
    var body = Json.tree(refund);
    if (!body.has("id")) {
      body.put("id", ids.beside(transferId, deadline).toString());
    }
    var request = Request.post(path, body, Booking.class, it -> it.id() != null);
    return write(List.of(body), request, deadline);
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
          query.forEachEntry((name, value) -> parameters.put(name, value.asText()));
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
   * Follows the events of the given types, or of all types.
   *
   * @param cursor the cursor of the last event that was handled, null for the beginning, or {@code
   *     "now"} for the time at which iteration starts
   */
  public EventStream events(String cursor, String... types) {
    return new EventStream(
        transport, cursor == null ? Map.of() : Map.of("cursor", cursor), List.of(types));
  }

  /** Follows the events of the given types, or of all types, from a point in time. */
  public EventStream eventsSince(Instant time, String... types) {
    return new EventStream(transport, Map.of("since", time.toString()), List.of(types));
  }

  int queuedTransfers() {
    return batcher.queued();
  }

  private TransferResult submit(NewTransfer transfer, String flag) {
    var deadline = deadline();
    var body = ids.assign(List.of(transfer), deadline).get(0);
    if (flag != null && !Json.hasFlag(body, flag)) {
      body.withArrayProperty("flags").add(flag);
    }
    var id = Json.number(body, "id");
    var result = Call.run(List.of(id), deadline, () -> batcher.attempt(body, deadline));
    if (!isDone(result.result())) {
      throw new RefusedException(result.result(), result.reason(), result.refusedBy(), List.of(id));
    }
    return result.id(id);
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
    return Call.run(Json.ids(records), deadline, () -> transport.send(request, deadline));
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
