package examples;

import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.List;
import shanraq.client.WebhookException;
import shanraq.client.Webhooks;

/** Receives webhooks until it is stopped. */
public class WebhookReceiver {
  void main() throws IOException {
    var secrets = List.of(System.getenv("WEBHOOK_SECRET"));
    var server = HttpServer.create(new InetSocketAddress("127.0.0.1", 8080), 0);
    server.createContext(
        "/",
        exchange -> {
          var body = exchange.getRequestBody().readNBytes(16 << 20);
          try {
            for (var event : Webhooks.verify(secrets, exchange.getRequestHeaders(), body)) {
              IO.println(event.id() + " " + event.type());
            }
            exchange.sendResponseHeaders(204, -1);
          } catch (WebhookException _) {
            exchange.sendResponseHeaders(400, -1);
          }
          exchange.close();
        });
    server.start();
  }
}
