package shanraq.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicInteger;

/** An HTTP server on loopback that records requests and answers as a test tells it to. */
final class FakeNode implements AutoCloseable {
  static final Reply DROP = new Reply(0, "");
  static final Reply CREATED = results("created");

  record Seen(String target, String authorization, JsonNode body) {}

  /** The body has single quotes in place of double quotes. */
  record Reply(int status, String body) {}

  interface Handler {
    Reply handle(Seen request) throws InterruptedException;
  }

  final List<Seen> requests = new CopyOnWriteArrayList<>();
  private final ExecutorService threads = Executors.newCachedThreadPool();
  private final HttpServer server;

  FakeNode(Handler handler) throws IOException {
    server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    server.setExecutor(threads);
    server.createContext(
        "/",
        exchange -> {
          try (exchange) {
            var request =
                new Seen(
                    exchange.getRequestURI().toString(),
                    exchange.getRequestHeaders().getFirst("Authorization"),
                    Json.parse(exchange.getRequestBody().readAllBytes(), JsonNode.class));
            requests.add(request);
            var reply = handler.handle(request);
            if (reply != DROP) {
              var body = reply.body.replace('\'', '"').getBytes(UTF_8);
              exchange.sendResponseHeaders(reply.status, body.length);
              exchange.getResponseBody().write(body);
            }
          } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
          }
        });
    server.start();
  }

  /** Gives the replies in order, and then repeats the last one. */
  static FakeNode replying(Reply... replies) throws IOException {
    var count = new AtomicInteger();
    return new FakeNode(request -> replies[Math.min(count.getAndIncrement(), replies.length - 1)]);
  }

  static Reply ok(String body) {
    return new Reply(200, body);
  }

  static Reply results(String... codes) {
    var separator = "','timestamp':'1'},{'result':'";
    return ok("{'results':[{'result':'" + String.join(separator, codes) + "','timestamp':'1'}]}");
  }

  static Reply problem(int status, String moreFields) {
    return new Reply(status, "{'outcome':'nothing_done'" + moreFields + "}");
  }

  String address() {
    return "127.0.0.1:" + server.getAddress().getPort();
  }

  Options options() {
    return new Options(Map.of("SHANRAQ_ADDRESS", address()));
  }

  Client client() {
    return new Client(options());
  }

  @Override
  public void close() {
    threads.shutdownNow();
    server.stop(0);
  }
}
