package shanraq.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.node.ObjectNode;
import com.fasterxml.jackson.databind.util.RawValue;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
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
 */
final class Batcher {
  static final int RECORDS_MAX = 8190;
  private static final int BYTES_MAX = 4 << 20;
  private static final int SENDERS_MAX = 2;

  private static final Executor THREADS =
      Executors.newCachedThreadPool(
          task -> {
            var thread = new Thread(task, "shanraq-batcher");
            thread.setDaemon(true);
            return thread;
          });

  /** The result is null if the transfer must be sent again alone. */
  private record Entry(byte[] json, Deadline deadline, CompletableFuture<TransferResult> result) {}

  private final Transport transport;
  private final Queue<Entry> queue = new ArrayDeque<>();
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
    var result =
        alone ? null : share(new Entry(Json.bytes(transfer), deadline, new CompletableFuture<>()));
    return result != null
        ? result
        : transport.send(request(List.of(transfer)), deadline).results().get(0);
  }

  synchronized int queued() {
    return queue.size();
  }

  private TransferResult share(Entry entry) throws Failure {
    synchronized (this) {
      queue.add(entry);
      if (senders < SENDERS_MAX) {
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
      synchronized (this) {
        throw new Failure("stopped waiting for a response: " + e, !queue.remove(entry), e);
      }
    }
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
    var batch = new ArrayList<Entry>();
    int bytes = 0;
    while (!queue.isEmpty() && batch.size() < RECORDS_MAX) {
      bytes += queue.element().json.length;
      if (bytes > BYTES_MAX && !batch.isEmpty()) {
        break;
      }
      batch.add(queue.remove());
    }
    if (batch.isEmpty()) {
      senders--;
    }
    return batch;
  }

  private void send(List<Entry> batch) throws Failure {
    var transfers = batch.stream().map(it -> new RawValue(new String(it.json, UTF_8))).toList();
    var latest = batch.stream().map(Entry::deadline).max(Comparator.comparing(Deadline::remaining));
    try {
      var results = transport.send(request(transfers), latest.orElseThrow()).results();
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
