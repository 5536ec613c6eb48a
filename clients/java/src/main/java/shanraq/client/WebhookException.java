package shanraq.client;

/** A webhook delivery is not authentic, not recent or not well formed. */
public final class WebhookException extends Exception {
  private static final long serialVersionUID = 1;

  WebhookException(String message) {
    super(message);
  }
}
