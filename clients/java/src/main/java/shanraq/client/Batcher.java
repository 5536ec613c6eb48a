package shanraq.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.node.ObjectNode;
import com.fasterxml.jackson.databind.util.RawValue;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import shanraq.client.model.TransferResult;
import shanraq.client.model.TransferResults;

/**
 * Lets concurrent transfers share requests. A transfer waits only while all senders are busy.
 *
 * <p>The batcher shares attempts, not calls. Each caller retries by itself, and so keeps its own
 * deadline and its own doubt.
 *
 * <p>All transfers of a batch have the same token, which each caller got on its own thread.
 */
final class Batcher {
  static final int RECORDS_MAX = 8190;
  private static final int BYTES_MAX = 4 << 20;
  // Each further token that waits allows one more sender: its transfers cannot join the others.
  private static final int SENDERS_FOR_ONE_TOKEN = 2;
  private static final int SENDERS_MAX = 64;

  private static final Executor THREADS =
      Executors.newCachedThreadPool(
          task -> {
            var thread = new Thread(task, "shanraq-batcher");
            thread.setDaemon(true);
            return thread;
          });

  /** The result is null if the transfer must be sent again alone. */
  private record Entry(
      String token, byte[] json, Deadline deadline, CompletableFuture<TransferResult> result) {}

  private final Transport transport;
  // One queue for each token, in the order in which they are served. None is empty.
  private final Map<String, Queue<Entry>> queues = new LinkedHashMap<>();
  private int senders;

  Batcher(Transport transport) {
    this.transport = transport;
  }

  static Request<TransferResults> request(List<?> transfers) {
    return Request.post(
        "/v1/transfers",
        Map.of("transfers", transfers),
        TransferResults.class,
        reply ->
            reply.results() != null
                && reply.results().size() == transfers.size()
                && reply.results().stream().allMatch(it -> it != null && it.result() != null));
  }

  TransferResult attempt(ObjectNode transfer, Deadline deadline) throws Failure {
    boolean alone = Json.hasFlag(transfer, "linked") || Json.hasFlag(transfer, "imported");
    var result = alone ? null : share(Json.bytes(transfer), deadline);
    return result != null
        ? result
        : transport.send(request(List.of(transfer)), deadline).results().get(0);
  }

  synchronized int queued() {
    return queues.values().stream().mapToInt(Queue::size).sum();
  }

  private TransferResult share(byte[] json, Deadline deadline) throws Failure {
    var token = transport.readToken();
    try {
      return submit(new Entry(token, json, deadline, new CompletableFuture<>()));
    } catch (Failure failure) {
      if (!failure.isUnauthenticated()) {
        throw failure;
      }
      // The token may have expired while the transfer was queued.
      var renewed = transport.readToken();
      if (Objects.equals(renewed, token)) {
        throw failure;
      }
      return submit(new Entry(renewed, json, deadline, new CompletableFuture<>()));
    }
  }

  private TransferResult submit(Entry entry) throws Failure {
    if (entry.deadline.remaining().toMillis() <= 0) {
      throw new Failure("the deadline passed before the request was sent", false, null);
    }
    synchronized (this) {
      queues.computeIfAbsent(entry.token, token -> new ArrayDeque<>()).add(entry);
      if (senders < Math.min(SENDERS_FOR_ONE_TOKEN + queues.size() - 1, SENDERS_MAX)) {
        THREADS.execute(this::drain);
        senders++;
      }
    }
    try {
      return entry.result.get(entry.deadline.remaining().toMillis(), TimeUnit.MILLISECONDS);
    } catch (ExecutionException e) {
      throw e.getCause() instanceof Failure failure
          ? failure
          : new Failure("the shared request failed", true, e.getCause());
    } catch (TimeoutException | InterruptedException e) {
      if (e instanceof InterruptedException) {
        Thread.currentThread().interrupt();
      }
      throw new Failure("stopped waiting for a response: " + e, !withdraw(entry), e);
    }
  }

  /** Removes an entry from its queue, or returns false if a sender has taken it. */
  private synchronized boolean withdraw(Entry entry) {
    var queue = queues.get(entry.token);
    if (queue == null || !queue.remove(entry)) {
      return false;
    }
    if (queue.isEmpty()) {
      queues.remove(entry.token);
    }
    return true;
  }

  private void drain() {
    for (var batch = take(); !batch.isEmpty(); batch = take()) {
      try {
        send(batch);
      } catch (Failure | RuntimeException | Error e) {
        batch.forEach(entry -> entry.result.completeExceptionally(e));
      }
    }
  }

  /** Returns the next batch. An empty batch ends the sender. */
  private synchronized List<Entry> take() {
    if (queues.isEmpty()) {
      senders--;
      return List.of();
    }
    var token = queues.keySet().iterator().next();
    var queue = queues.remove(token);
    var batch = new ArrayList<Entry>();
    int bytes = 0;
    while (!queue.isEmpty() && batch.size() < RECORDS_MAX) {
      bytes += queue.element().json.length;
      if (bytes > BYTES_MAX && !batch.isEmpty()) {
        break;
      }
      batch.add(queue.remove());
    }
    if (!queue.isEmpty()) {
      queues.put(token, queue);
    }
    return batch;
  }

  private void send(List<Entry> batch) throws Failure {
    var transfers = batch.stream().map(it -> new RawValue(new String(it.json, UTF_8))).toList();
    var latest = batch.stream().map(Entry::deadline).max(Comparator.comparing(Deadline::remaining));
    try {
      var token = batch.get(0).token;
      var results = transport.send(request(transfers), token, latest.orElseThrow()).results();
      for (int i = 0; i < batch.size(); i++) {
        batch.get(i).result.complete(results.get(i));
      }
    } catch (Failure failure) {
      if (batch.size() == 1 || failure.retryable || failure.mayHaveApplied) {
        throw failure;
      }
      // One invalid or forbidden transfer makes the node reject the whole request.
      batch.forEach(entry -> entry.result.complete(null));
    }
  }
}
