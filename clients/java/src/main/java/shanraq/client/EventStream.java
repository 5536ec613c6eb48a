package shanraq.client;

import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.ArrayDeque;
import java.util.HashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.NoSuchElementException;
import java.util.Queue;
import shanraq.client.model.Event;
import shanraq.client.model.EventPage;

/**
 * The ledger's events in order, without an end. Iteration blocks until there is an event, and
 * outlasts outages. It throws {@link NotDoneException} if a retry cannot help or the thread is
 * interrupted. One thread iterates, and any thread may close the stream.
 */
public final class EventStream implements Iterable<Event>, AutoCloseable {
  private static final Duration LONG_POLL = Duration.ofSeconds(10);

  private final Transport transport;
  private final List<String> types;
  private final Queue<Event> received = new ArrayDeque<>();
  private Map<String, String> position;
  private Duration longPoll = Duration.ZERO;
  private volatile boolean closed;
  private Thread reader;

  EventStream(Transport transport, Map<String, String> position, List<String> types) {
    this.transport = transport;
    this.position = position;
    this.types = types;
    if ("now".equals(position.get("cursor"))) {
      poll();
    }
  }

  /** Returns an iterator that continues after the last event that this stream has returned. */
  @Override
  public Iterator<Event> iterator() {
    return new Iterator<>() {
      private boolean promised;

      @Override
      public boolean hasNext() {
        while (received.isEmpty() && !closed) {
          poll();
        }
        promised |= !closed;
        return promised;
      }

      @Override
      public Event next() {
        if (!hasNext()) {
          throw new NoSuchElementException("the event stream is closed");
        }
        promised = false;
        return received.remove();
      }
    };
  }

  /** Ends the iteration, also if it is waiting for an event. */
  @Override
  public synchronized void close() {
    closed = true;
    if (reader != null) {
      reader.interrupt();
    }
  }

  private void poll() {
    var parameters = new HashMap<>(position);
    parameters.put("limit", "1000");
    parameters.put("wait", Long.toString(longPoll.toSeconds()));
    if (!types.isEmpty()) {
      parameters.put("types", String.join(",", types));
    }
    var path = "/v1/events" + Request.query(parameters);
    var request =
        new Request<>(
            "GET",
            path,
            null,
            null,
            false,
            longPoll,
            EventPage.class,
            it -> it.events() != null && it.cursor() != null);
    synchronized (this) {
      if (closed) {
        return;
      }
      reader = Thread.currentThread();
    }
    try {
      var page = Call.read(transport, request, Deadline.after(ChronoUnit.CENTURIES.getDuration()));
      received.addAll(page.events());
      position = Map.of("cursor", page.cursor());
      // The first request does not wait: a retry with the cursor "now" would skip events.
      longPoll = LONG_POLL;
    } catch (NotDoneException e) {
      if (!closed) {
        throw e;
      }
    } finally {
      synchronized (this) {
        reader = null;
        if (closed) {
          Thread.interrupted(); // Clears the interrupt from close().
        }
      }
    }
  }
}
