package shanraq.client;

import com.fasterxml.jackson.core.JsonFactory;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.StreamReadConstraints;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.cfg.JsonNodeFeature;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.fasterxml.jackson.databind.util.RawValue;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.math.BigInteger;
import java.time.OffsetDateTime;
import java.util.List;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;
import shanraq.client.model.Model;

/** Reads and writes JSON without rounding any number. */
final class Json {
  private static final int METADATA_BYTES_MAX = 4096;

  private static final ObjectMapper MAPPER =
      JsonMapper.builder(
              JsonFactory.builder()
                  .streamReadConstraints(
                      StreamReadConstraints.builder().maxNumberLength(METADATA_BYTES_MAX).build())
                  .build())
          .addModule(new SimpleModule().addDeserializer(Number.class, exactNumbers()))
          .addModule(new SimpleModule("times").addDeserializer(OffsetDateTime.class, times()))
          .enable(DeserializationFeature.FAIL_ON_TRAILING_TOKENS)
          .disable(DeserializationFeature.ACCEPT_FLOAT_AS_INT)
          .disable(JsonNodeFeature.STRIP_TRAILING_BIGDECIMAL_ZEROES)
          .build();

  private Json() {}

  /** Returns the value, or null if the bytes are not JSON of that type. */
  static <T> T parse(byte[] json, Class<T> type) {
    try {
      if (type == JsonNode.class) {
        // Trees bypass the deserializer for numbers.
        return MAPPER
            .readerFor(type)
            .with(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS)
            .readValue(json);
      }
      return MAPPER.readValue(json, type);
    } catch (IOException _) {
      return null;
    }
  }

  static byte[] bytes(Object value) {
    try {
      return MAPPER.writeValueAsBytes(value);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Returns a copy, in which the library can set fields without changing the caller's object. */
  static ObjectNode tree(Model model) {
    return MAPPER.valueToTree(model);
  }

  /** Returns a numeric field. As in the ledger, an absent field is 0. */
  static BigInteger number(JsonNode record, String field) {
    return new BigInteger(record.path(field).asText("0"));
  }

  static List<BigInteger> ids(List<ObjectNode> records) {
    return records.stream()
        .filter(record -> record.has("id"))
        .map(record -> number(record, "id"))
        .toList();
  }

  static Stream<JsonNode> elements(JsonNode array) {
    return StreamSupport.stream(array.spliterator(), false);
  }

  static boolean hasFlag(JsonNode record, String flag) {
    return elements(record.path("flags")).anyMatch(name -> name.asText().equals(flag));
  }

  private static JsonDeserializer<OffsetDateTime> times() {
    return new JsonDeserializer<>() {
      @Override
      public OffsetDateTime deserialize(JsonParser parser, DeserializationContext context)
          throws IOException {
        return OffsetDateTime.parse(parser.getText());
      }
    };
  }

  @SuppressWarnings("unchecked") // Jackson calls it only for values whose declared type is Object.
  private static JsonDeserializer<Number> exactNumbers() {
    JsonDeserializer<?> deserializer =
        new JsonDeserializer<Object>() {
          @Override
          public Object deserialize(JsonParser parser, DeserializationContext context)
              throws IOException {
            try {
              return parser.getNumberValueExact();
            } catch (NumberFormatException _) {
              // An exponent beyond BigDecimal's range must not make a whole page unreadable.
              return new RawValue(parser.getText());
            }
          }
        };
    return (JsonDeserializer<Number>) deserializer;
  }
}
