package shanraq.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.groupingBy;
import static java.util.stream.Collectors.toSet;

import com.fasterxml.jackson.databind.node.ObjectNode;
import com.fasterxml.jackson.databind.util.RawValue;
import java.math.BigInteger;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import shanraq.client.model.ShardPlacement;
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
  private static final int BYTES_MIN = 8 << 10;
  // Each further token that waits allows one more sender: its transfers cannot join the others.
  private static final int SENDERS_FOR_ONE_TOKEN = 2;
  private static final int SENDERS_MAX = 64;

  private static final Executor THREADS =
      Executors.newCachedThreadPool(Thread.ofPlatform().name("shanraq-batcher").daemon().factory());

  private static final class Entry {
    final String token;
    final ObjectNode transfer;
    final byte[] json;
    final Deadline deadline;
    final CompletableFuture<TransferResult> result = new CompletableFuture<>();
    // Guarded by the batcher's lock.
    boolean isSent;

    Entry(String token, ObjectNode transfer, Deadline deadline) {
      this.token = token;
      this.transfer = transfer;
      this.json = Json.bytes(transfer);
      this.deadline = deadline;
    }

    Stream<BigInteger> namedIds() {
      return Stream.of("id", "debit_account_id", "credit_account_id", "pending_id")
          .map(field -> Json.number(transfer, field))
          .filter(id -> id.signum() != 0);
    }

    Set<String> owners(List<ShardPlacement> shards) {
      return namedIds().map(id -> Ids.owner(id, shards)).collect(toSet());
    }
  }

  private final Transport transport;
  private final Ids ids;
  // One queue for each token, in the order in which they are served. None is empty.
  private final Map<String, Queue<Entry>> queues = new LinkedHashMap<>();
  // The parts of rejected batches. They are sent first, and never merged.
  private final Queue<List<Entry>> parts = new ArrayDeque<>();
  private int senders;
  private int bytesMax = BYTES_MAX;

  Batcher(Transport transport, Ids ids) {
    this.ids = ids;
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
    return alone
        ? transport.send(request(List.of(transfer)), deadline).results().getFirst()
        : share(transfer, deadline);
  }

  synchronized int queued() {
    return queues.values().stream().mapToInt(Queue::size).sum();
  }

  private TransferResult share(ObjectNode transfer, Deadline deadline) throws Failure {
    var token = transport.readToken();
    try {
      return submit(new Entry(token, transfer, deadline));
    } catch (Failure failure) {
      if (!failure.isUnauthenticated()) {
        throw failure;
      }
      // The token may have expired while the transfer was queued.
      var renewed = transport.readToken();
      if (Objects.equals(renewed, token)) {
        throw failure;
      }
      return submit(new Entry(renewed, transfer, deadline));
    }
  }

  private TransferResult submit(Entry entry) throws Failure {
    if (entry.deadline.remaining().toMillis() <= 0) {
      throw new Failure("the deadline passed before the request was sent", false, null);
    }
    synchronized (this) {
      queues.computeIfAbsent(entry.token, _ -> new ArrayDeque<>()).add(entry);
      startSender(SENDERS_FOR_ONE_TOKEN + queues.size() - 1);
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

  /** Ensures that an entry is not sent from now on, and returns false if it is in flight. */
  private synchronized boolean withdraw(Entry entry) {
    entry.result.cancel(false);
    return !entry.isSent;
  }

  /** Changes and returns the entries whose callers still wait. */
  private synchronized List<Entry> markSent(List<Entry> batch, boolean isSent) {
    var waiting = batch.stream().filter(entry -> !entry.result.isDone()).toList();
    waiting.forEach(entry -> entry.isSent = isSent);
    return waiting;
  }

  private synchronized void startSender(int limit) {
    if (senders < Math.min(limit, SENDERS_MAX)) {
      THREADS.execute(this::drain);
      senders++;
    }
  }

  private void drain() {
    for (var batch = take(); !batch.isEmpty(); batch = take()) {
      try {
        send(markSent(batch, true));
      } catch (RuntimeException | Error e) {
        batch.forEach(entry -> entry.result.completeExceptionally(e));
      }
    }
  }

  /** Returns the next batch. An empty batch ends the sender. */
  private synchronized List<Entry> take() {
    if (!parts.isEmpty()) {
      return parts.remove();
    }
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
      if (bytes > bytesMax && !batch.isEmpty()) {
        break;
      }
      batch.add(queue.remove());
    }
    if (!queue.isEmpty()) {
      queues.put(token, queue);
    }
    return batch;
  }

  private void send(List<Entry> batch) {
    if (batch.isEmpty()) {
      return;
    }
    var transfers = batch.stream().map(it -> new RawValue(new String(it.json, UTF_8))).toList();
    var latest =
        batch.stream().map(it -> it.deadline).max(Comparator.comparing(Deadline::remaining));
    try {
      var token = batch.getFirst().token;
      var results = transport.send(request(transfers), token, latest.orElseThrow()).results();
      for (int i = 0; i < batch.size(); i++) {
        batch.get(i).result.complete(results.get(i));
      }
    } catch (Failure failure) {
      List<List<Entry>> again = List.of();
      if (batch.size() > 1 && !failure.mayHaveApplied) {
        markSent(batch, false);
        again =
            failure.status >= 500
                ? splitByShards(batch, latest.orElseThrow())
                : split(batch, failure);
      }
      var resent = again.stream().flatMap(List::stream).collect(toSet());
      for (var entry : batch) {
        if (!resent.contains(entry)) {
          entry.result.completeExceptionally(failure);
        }
      }
      again.forEach(this::resend);
    }
  }

  private synchronized void resend(List<Entry> part) {
    if (!part.isEmpty()) {
      parts.add(part);
      startSender(SENDERS_MAX);
    }
  }

  /** Returns the parts of a rejected batch that may succeed. The others get the failure. */
  private List<List<Entry>> split(List<Entry> batch, Failure failure) {
    if (failure.retryable || failure.status == 0 || failure.isUnauthenticated()) {
      return List.of();
    }
    if (failure.status == 413) {
      int bytes = batch.stream().mapToInt(entry -> entry.json.length).sum();
      synchronized (this) {
        bytesMax = Math.min(bytesMax, Math.max(bytes / 2, BYTES_MIN));
      }
    }
    var problem = failure.problem;
    if (problem != null && problem.forbidden() != null) {
      var forbidden = problem.forbidden().stream().map(Number::intValue).collect(toSet());
      var indexes = IntStream.range(0, batch.size()).filter(index -> !forbidden.contains(index));
      var allowed = indexes.mapToObj(batch::get).toList();
      if (allowed.size() < batch.size()) {
        return List.of(allowed);
      }
    }
    if (problem != null && problem.proposal() != null) {
      // Halving would leave a proposal behind at every level.
      return batch.stream().map(List::of).toList();
    }
    int middle = batch.size() / 2;
    return List.of(batch.subList(0, middle), batch.subList(middle, batch.size()));
  }

  /** Groups the transfers by the shards that they need, unless all need the same. */
  private List<List<Entry>> splitByShards(List<Entry> batch, Deadline deadline) {
    if (batch.stream().flatMap(Entry::namedIds).noneMatch(id -> id.testBit(127))) {
      return List.of();
    }
    var shards = ids.knownShards(batch.getFirst().token, deadline);
    var groups = batch.stream().collect(groupingBy(entry -> entry.owners(shards)));
    return groups.size() > 1 ? List.copyOf(groups.values()) : List.of();
  }
}
