package shanraq.client;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.NullNode;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.ByteBuffer;
import java.security.cert.CertificateException;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Flow;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import java.util.stream.Stream;

/** Makes single HTTP attempts, and moves to the next address after a retryable failure. */
final class Transport {
  /** Each request in flight needs a connection of its own, so further calls wait for a turn. */
  private static final int REQUESTS_MAX = 64;

  private final Semaphore turns = new Semaphore(REQUESTS_MAX, true);
  private final List<String> baseUrls;
  private final Supplier<String> token;
  private final Duration attemptTimeout;
  private final HttpClient http;
  private final AtomicInteger current = new AtomicInteger();
  private final Set<Integer> untrusted = ConcurrentHashMap.newKeySet();

  Transport(Options options) {
    baseUrls = options.baseUrls();
    token = options.token;
    attemptTimeout = options.attemptTimeout;
    http =
        HttpClient.newBuilder()
            .version(HttpClient.Version.HTTP_1_1)
            .proxy(HttpClient.Builder.NO_PROXY)
            .followRedirects(HttpClient.Redirect.NEVER)
            .sslContext(Tls.context(options))
            .build();
  }

  <T> T send(Request<T> request, Deadline deadline) throws Failure {
    var bearer = readToken();
    // A long poll would keep its turn for too long.
    if (!request.longPoll().isZero()) {
      return send(request, bearer, deadline);
    }
    awaitTurn(deadline);
    try {
      return send(request, bearer, deadline);
    } finally {
      turns.release();
    }
  }

  /** Sends with a result of {@link #readToken}, which may come from another thread. */
  <T> T send(Request<T> request, String bearer, Deadline deadline) throws Failure {
    int address = current.get();
    try {
      var response = exchange(address, request, bearer, deadline);
      untrusted.remove(address);
      if (response.statusCode() == 204 && request.type() == JsonNode.class) {
        return request.type().cast(NullNode.getInstance());
      }
      T value =
          response.statusCode() / 100 == 2 ? Json.parse(response.body(), request.type()) : null;
      if (value == null || !request.isComplete().test(value)) {
        throw Failure.of(response);
      }
      return value;
    } catch (Failure failure) {
      if (failure.retryable) {
        current.compareAndSet(address, (address + 1) % baseUrls.size());
      }
      throw failure;
    }
  }

  private void awaitTurn(Deadline deadline) throws Failure {
    try {
      if (!turns.tryAcquire(deadline.remaining().toMillis(), TimeUnit.MILLISECONDS)) {
        throw new Failure("too many concurrent calls were ahead of this one", false, null);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new Failure("the thread was interrupted", false, e);
    }
  }

  private HttpResponse<byte[]> exchange(
      int address, Request<?> request, String bearer, Deadline deadline) throws Failure {
    var builder = HttpRequest.newBuilder(URI.create(baseUrls.get(address) + request.path()));
    if (bearer != null) {
      builder.header("Authorization", "Bearer " + bearer);
    }
    long timeoutMs =
        Math.min(
            deadline.remaining().toMillis(), attemptTimeout.plus(request.longPoll()).toMillis());
    if (timeoutMs <= 0) {
      throw new Failure("the deadline passed before the request was sent", false, null);
    }
    // The node gives up slightly earlier, so that its verdict can still arrive.
    builder.header("Request-Timeout", timeoutMs - Math.min(timeoutMs / 10, 100) + "ms");
    // A proposal for a shared batch could later book transfers that were reported as not done.
    if (!request.path().startsWith("/v1/webhooks")) {
      // A review by itself covers only payments.
      boolean changesAccount =
          request.path().equals("/v1/accounts")
              || request.path().endsWith("/overdraft")
              || request.path().endsWith("/corrections");
      boolean proposes = request.review() && changesAccount;
      builder.header("Shanraq-Propose", String.valueOf(proposes));
    }
    if (request.review()) {
      builder.header("Shanraq-Review", "true");
    }
    if (request.idempotencyKey() != null) {
      builder.header("Idempotency-Key", request.idempotencyKey());
    }
    var body = request.body() == null ? null : new TrackedBody(request.body());
    if (body != null) {
      builder.header("Content-Type", "application/json").method(request.method(), body);
    }
    // HttpRequest.timeout would not limit the time for reading the response's body.
    var response = http.sendAsync(builder.build(), HttpResponse.BodyHandlers.ofByteArray());
    try {
      return response.get(timeoutMs, TimeUnit.MILLISECONDS);
    } catch (ExecutionException | TimeoutException | InterruptedException e) {
      boolean sent = body != null && !body.withdraw();
      response.cancel(true);
      if (e instanceof InterruptedException) {
        Thread.currentThread().interrupt();
      }
      var cause = e instanceof ExecutionException ? e.getCause() : e;
      var message = "no response from " + baseUrls.get(address) + ": " + cause;
      if (!sent && isCertificateError(cause)) {
        untrusted.add(address);
        if (untrusted.size() == baseUrls.size()) {
          untrusted.clear();
          throw Failure.permanent(message, cause);
        }
      }
      throw new Failure(message, sent, cause);
    }
  }

  /** Returns the calling thread's bearer token, or null if the client has no credentials. */
  String readToken() throws Failure {
    if (token == null) {
      return null;
    }
    String value;
    try {
      value = token.get().strip();
    } catch (RuntimeException e) {
      throw new Failure("cannot get the API key or token", false, e);
    }
    // HttpRequest would quote an invalid value in its exception. A file is empty while rewritten.
    if (!value.matches("[!-~]+")) {
      throw new Failure("the API key or token is empty or has invalid characters", false, null);
    }
    return value;
  }

  private static boolean isCertificateError(Throwable error) {
    return Stream.iterate(error, cause -> cause != null, Throwable::getCause)
        .anyMatch(CertificateException.class::isInstance);
  }

  /**
   * A body that knows whether it was handed to a connection. The exceptions of HttpClient do not
   * say reliably whether a request was sent.
   */
  private static final class TrackedBody implements HttpRequest.BodyPublisher {
    private final HttpRequest.BodyPublisher content;
    private final AtomicBoolean claimed = new AtomicBoolean();

    TrackedBody(byte[] bytes) {
      content = HttpRequest.BodyPublishers.ofByteArray(bytes);
    }

    /** Returns true if the body has not been sent, and then ensures that it never is. */
    boolean withdraw() {
      return claimed.compareAndSet(false, true);
    }

    @Override
    public long contentLength() {
      return content.contentLength();
    }

    @Override
    public void subscribe(Flow.Subscriber<? super ByteBuffer> subscriber) {
      if (!claimed.compareAndSet(false, true)) {
        throw new CancellationException("the request was withdrawn or has already been sent");
      }
      content.subscribe(subscriber);
    }
  }
}
