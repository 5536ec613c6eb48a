import shanraq.client.Client;

/** Prints events from the beginning until a hold is captured. */
public class Events {
  /** Runs the example. */
  public static void main(String[] args) {
    try (var events = new Client().events(null)) {
      for (var event : events) {
        System.out.println(event.type() + ", continue from " + event.cursor());
        if (event.type().equals("hold.posted")) {
          break;
        }
      }
    }
  }
}
