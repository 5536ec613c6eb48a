package shanraq.client;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.net.URISyntaxException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Supplier;

/** The settings of a {@link Client}. Each has the value from the environment until it is set. */
public final class Options {
  String addresses;
  Supplier<String> token;
  Path caFile;
  Path certificate;
  Path certificateKey;
  Duration deadline = Duration.ofSeconds(10);
  Duration attemptTimeout = Duration.ofSeconds(3);

  /** Starts from the {@code SHANRAQ_*} environment variables. */
  public Options() {
    this(System.getenv());
  }

  Options(Map<String, String> environment) {
    addresses = variable(environment, "ADDRESS").orElse("127.0.0.1:7400");
    variable(environment, "KEY").ifPresent(this::key);
    variable(environment, "KEY_FILE").map(Path::of).ifPresent(this::keyFile);
    caFile = variable(environment, "CA_FILE").map(Path::of).orElse(null);
    certificate = variable(environment, "CERTIFICATE").map(Path::of).orElse(null);
    certificateKey = variable(environment, "CERTIFICATE_KEY").map(Path::of).orElse(null);
  }

  /** Sets the nodes to try in turn. Each is an HTTP or HTTPS URL, or {@code host:port} for HTTP. */
  public Options addresses(String... addresses) {
    this.addresses = String.join(",", addresses);
    return this;
  }

  /** Authenticates with an API key. */
  public Options key(String key) {
    Objects.requireNonNull(key, "key");
    return token(() -> key);
  }

  /** Authenticates with the API key in a file, which is read for every attempt. */
  public Options keyFile(Path file) {
    return token(() -> {
      try {
        return Files.readString(file).replace("\uFEFF", ""); // A byte order mark.
      } catch (IOException e) {
        throw new UncheckedIOException("cannot read the key file " + file, e);
      }
    });
  }

  /**
   * Authenticates with a bearer token. The supplier runs on the caller's thread for each attempt,
   * and should cache its tokens: only transfers with equal tokens share a request.
   */
  public Options token(Supplier<String> token) {
    this.token = token;
    return this;
  }

  /** Trusts the CAs in a PEM file instead of the JVM's. */
  public Options caFile(Path file) {
    caFile = file;
    return this;
  }

  /** Presents a client certificate. Both files are PEM, and the key is not encrypted. */
  public Options certificate(Path chain, Path key) {
    certificate = chain;
    certificateKey = key;
    return this;
  }

  /** Limits the duration of a call, including its retries. The default is 10 seconds. */
  public Options deadline(Duration deadline) {
    this.deadline = positive("deadline", deadline);
    return this;
  }

  /** Limits the duration of one request. The default is 3 seconds. */
  public Options attemptTimeout(Duration timeout) {
    attemptTimeout = positive("attemptTimeout", timeout);
    return this;
  }

  List<String> baseUrls() {
    return Arrays.stream(addresses.split(",", -1))
        .map(String::strip)
        .map(Options::baseUrl)
        .toList();
  }

  private static String baseUrl(String address) {
    var url = (address.contains("://") ? address : "http://" + address).replaceFirst("/+$", "");
    // The message omits the address, which might contain a password.
    var message = "each address must be host:port, or an http(s) URL without a user or query";
    try {
      if (!url.matches("https?://[^@?#]+") || new URI(url).getHost() == null) {
        throw new IllegalArgumentException(message);
      }
      return url;
    } catch (URISyntaxException _) {
      throw new IllegalArgumentException(message);
    }
  }

  private static Optional<String> variable(Map<String, String> environment, String name) {
    return Optional.ofNullable(environment.get("SHANRAQ_" + name)).filter(text -> !text.isBlank());
  }

  private static Duration positive(String name, Duration duration) {
    if (duration.toMillis() < 1) {
      throw new IllegalArgumentException(name + " must be at least 1 ms, but is " + duration);
    }
    return duration;
  }
}
