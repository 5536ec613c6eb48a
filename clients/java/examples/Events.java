package examples;

import shanraq.client.Client;

/** Prints events from the beginning until a hold is captured. */
public class Events {
  void main() {
    try (var events = new Client().events(null)) {
      for (var event : events) {
        IO.println(event.type() + ", continue from " + event.cursor());
        if (event.type().equals("hold.posted")) {
          break;
        }
      }
    }
  }
}
