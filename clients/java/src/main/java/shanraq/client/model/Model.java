package shanraq.client.model;

import com.fasterxml.jackson.annotation.JsonAnyGetter;
import com.fasterxml.jackson.annotation.JsonAnySetter;
import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.math.BigInteger;
import java.util.Arrays;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;

/** The base of the generated request and response types. Instances are not thread-safe. */
@JsonInclude(JsonInclude.Include.NON_NULL)
public abstract class Model {
  private static final ObjectMapper PRINTER = new ObjectMapper();

  @JsonAnySetter private final Map<String, Object> unknownFields = new LinkedHashMap<>();

  Model() {}

  /** Returns the fields of a response that this version of the library does not know. */
  @JsonAnyGetter
  public final Map<String, Object> unknownFields() {
    return Collections.unmodifiableMap(unknownFields);
  }

  abstract Object[] values();

  static void checkRange(String field, Number value, String min, String max) {
    if (value == null) {
      return;
    }
    var number = value instanceof BigInteger big ? big : BigInteger.valueOf(value.longValue());
    if (number.compareTo(new BigInteger(min)) < 0 || number.compareTo(new BigInteger(max)) > 0) {
      throw new IllegalArgumentException(
          field + " must be between " + min + " and " + max + ", but is " + value);
    }
  }

  @Override
  public final boolean equals(Object other) {
    return other instanceof Model model
        && getClass() == model.getClass()
        && Arrays.equals(values(), model.values());
  }

  @Override
  public final int hashCode() {
    return Arrays.hashCode(values());
  }

  @Override
  public final String toString() {
    return getClass().getSimpleName() + PRINTER.valueToTree(this);
  }
}
