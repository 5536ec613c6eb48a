package shanraq.client;

import java.time.Duration;

/** The end of a call, on the monotonic clock. */
record Deadline(long startNanos, Duration length) {
  static Deadline after(Duration length) {
    return new Deadline(System.nanoTime(), length);
  }

  Duration remaining() {
    return length.minusNanos(System.nanoTime() - startNanos);
  }
}
