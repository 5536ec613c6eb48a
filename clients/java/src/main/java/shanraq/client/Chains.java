package shanraq.client;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.MissingNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.math.BigInteger;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import shanraq.client.model.Model;

/**
 * Interprets the results of a repeated linked chain.
 *
 * <p>The ledger answers {@code exists} for the first record and {@code linked_event_failed} for the
 * others, without examining them. Only the stored records tell whether it was the same chain.
 */
final class Chains {
  private static final BigInteger FULL_AMOUNT =
      BigInteger.ONE.shiftLeft(128).subtract(BigInteger.ONE);
  private static final List<String> NUMBERS =
      List.of(
          "pending_id",
          "timeout",
          "debit_account_id",
          "credit_account_id",
          "amount",
          "user_data_128",
          "user_data_64",
          "user_data_32",
          "ledger",
          "code");

  /** In the order of their default codes. */
  private static final List<String> KINDS =
      List.of("asset", "customer", "liability", "equity", "income", "expense");

  private static final int FIRST_DEFAULT_CODE = 65501;

  /** The upper half of a {@code user_data_64} which says that {@code user_data_32} is a date. */
  private static final long DATE_MARKER_PREFIX = 0xff414343L;

  /** The true result of the record at an index. The timestamp is null unless it exists. */
  record Correction(int index, String result, BigInteger timestamp) {}

  private Chains() {}

  static List<Correction> resolve(
      List<ObjectNode> sent,
      List<String> results,
      Function<List<String>, List<? extends Model>> lookup) {
    var replays = replays(sent, results);
    var ids =
        replays.stream()
            .flatMap(List::stream)
            .map(sent::get)
            .flatMap(it -> Stream.of(it.path("id").asText(), it.path("pending_id").asText("0")))
            .filter(id -> !id.equals("0"))
            .distinct()
            .toList();
    var stored = new HashMap<BigInteger, JsonNode>();
    try {
      for (int i = 0; i < ids.size(); i += Batcher.RECORDS_MAX) {
        lookup.apply(ids.subList(i, Math.min(ids.size(), i + Batcher.RECORDS_MAX))).stream()
            .map(Json::tree)
            .forEach(record -> stored.put(Json.number(record, "id"), record));
      }
    } catch (NotDoneException e) {
      throw new UnknownException("cannot look up a repeated chain", Json.ids(sent), e);
    }
    return replays.stream().flatMap(chain -> compare(chain, sent, stored).stream()).toList();
  }

  /** Returns the indexes of each chain whose results are those of a repeat. */
  private static List<List<Integer>> replays(List<ObjectNode> sent, List<String> results) {
    var chains = new ArrayList<List<Integer>>();
    int start = 0;
    for (int end = 1; end <= sent.size(); end++) {
      if (!Json.hasFlag(sent.get(end - 1), "linked")) {
        var others = Set.copyOf(results.subList(start + 1, end));
        if (results.get(start).equals("exists") && others.equals(Set.of("linked_event_failed"))) {
          chains.add(IntStream.range(start, end).boxed().toList());
        }
        start = end;
      }
    }
    return chains;
  }

  private static List<Correction> compare(
      List<Integer> chain, List<ObjectNode> sent, Map<BigInteger, JsonNode> stored) {
    var corrections = new ArrayList<Correction>();
    for (int index : chain) {
      var request = sent.get(index);
      var record = stored.get(Json.number(request, "id"));
      // The first record exists, so only a policy can keep it out of the lookup.
      if (record == null ? corrections.isEmpty() : record.has("metadata_withheld")) {
        throw new UnknownException("a repeated chain is not readable", Json.ids(sent), null);
      }
      if (record == null) {
        return List.of();
      }
      var hold = stored.getOrDefault(Json.number(request, "pending_id"), MissingNode.getInstance());
      var field = difference(withDefaults(request, record), record, hold);
      if (field != null) {
        return List.of(new Correction(index, "exists_with_different_" + field, null));
      }
      corrections.add(new Correction(index, "exists", Json.number(record, "timestamp")));
    }
    return corrections;
  }

  /** Fills in what the node did. Only the node knows the ledger of a currency or of an account. */
  private static ObjectNode withDefaults(ObjectNode sent, JsonNode record) {
    var request = sent.deepCopy();
    request.putIfAbsent("ledger", record.get("ledger"));
    if (record.has("amount")) {
      if (!request.has("code") && Json.number(request, "pending_id").signum() == 0) {
        request.put("code", 1);
      }
      addDetailsToMetadata(request);
      addMarkedDate(request, record);
      return request;
    }
    if (request.has("customer")) {
      request.set("user_data_128", request.get("customer"));
    }
    if (request.has("kind") || !request.has("code")) {
      var kind = request.path("kind").asText("customer");
      request.put("code", request.path("code").asInt(FIRST_DEFAULT_CODE + KINDS.indexOf(kind)));
      if (kind.equals("customer")) {
        request.withArrayProperty("flags").add("debits_must_not_exceed_credits");
      } else if (kind.equals("asset") || kind.equals("expense")) {
        request.withArrayProperty("flags").add("credits_must_not_exceed_debits");
      }
    }
    return request;
  }

  /** Before rules version 11, a node stores a date in the user data, and a program may too. */
  private static void addMarkedDate(ObjectNode request, JsonNode record) {
    if (Json.number(record, "user_data_64").shiftRight(32).longValue() != DATE_MARKER_PREFIX) {
      return;
    }
    if (!request.has("accounting_date")) {
      request.put("accounting_date", day(record));
      return;
    }
    for (var field : List.of("user_data_64", "user_data_32")) {
      if (Json.number(request, field).signum() == 0) {
        request.set(field, record.get(field));
      }
    }
  }

  /** A node also accepts a date without leading zeros. */
  private static String day(JsonNode transfer) {
    return transfer.path("accounting_date").asText().replaceAll("\\b0+", "");
  }

  /** A node stores a transfer's details in its metadata. */
  private static void addDetailsToMetadata(ObjectNode request) {
    var metadata = request.withObjectProperty("metadata");
    for (var name : List.of("remittance", "end_to_end_id", "purpose")) {
      if (request.has(name)) {
        metadata.set(name, request.get(name));
      }
    }
    for (var role : List.of("debtor", "creditor")) {
      for (var part : request.path(role).properties()) {
        var key = part.getKey().replace("_number", "").replace("bank", "agent");
        metadata.set(role + "_" + key, part.getValue());
      }
    }
  }

  /** Returns the first field that differs, or null. */
  private static String difference(JsonNode request, JsonNode record, JsonNode hold) {
    if (!flags(request).equals(flags(record))) {
      return "flags";
    }
    for (var field : NUMBERS) {
      if (!matches(field, request, Json.number(record, field), hold)) {
        return field;
      }
    }
    if (!day(request).equals(day(record))) {
      return day(request).isEmpty() || day(record).isEmpty() ? "user_data_64" : "user_data_32";
    }
    if (request.has("reference") && !request.get("reference").equals(record.get("reference"))) {
      return "metadata";
    }
    return canonical(request.get("metadata")).equals(canonical(record.get("metadata")))
        ? differentPart(request, record)
        : "metadata";
  }

  /** An omitted part is not compared, and neither is a text that the node does not show. */
  private static String differentPart(JsonNode request, JsonNode record) {
    for (var part : List.of("name", "account_number")) {
      if (request.has(part)
          && record.has(part)
          && !normalText(request, part).equals(normalText(record, part))) {
        return part;
      }
    }
    var limit = Json.number(request, "overdraft_limit");
    boolean isSame = limit.signum() == 0 || limit.equals(Json.number(record, "overdraft_limit"));
    return isSame ? null : "overdraft_limit";
  }

  /** A node trims names, and stores an IBAN in capitals without spaces. */
  private static String normalText(JsonNode account, String part) {
    var text = account.get(part).asText().strip();
    return part.equals("name") ? text : text.replace(" ", "").toUpperCase(Locale.ROOT);
  }

  /** A post or void inherits from its hold, and a balancing transfer may move less. */
  private static boolean matches(String field, JsonNode request, BigInteger stored, JsonNode hold) {
    var value = Json.number(request, field);
    boolean inherits = value.signum() == 0 && !field.equals("timeout");
    if (field.equals("amount")) {
      if (Json.hasFlag(request, "balancing_debit") || Json.hasFlag(request, "balancing_credit")) {
        return value.compareTo(stored) >= 0;
      }
      boolean isZeroVoid = inherits && Json.hasFlag(request, "void_pending_transfer");
      inherits = !request.has(field) || value.equals(FULL_AMOUNT) || isZeroVoid;
    }
    return stored.equals(inherits && !hold.isMissingNode() ? Json.number(hold, field) : value);
  }

  /** The ledger sets and clears the flag {@code closed} of an account later. */
  private static Set<String> flags(JsonNode record) {
    return Json.elements(record.path("flags"))
        .map(JsonNode::asText)
        .filter(flag -> !flag.equals("closed"))
        .collect(Collectors.toSet());
  }

  /** Parses the metadata's text, so that the Java types of its numbers do not matter. */
  private static Map<?, ?> canonical(JsonNode metadata) {
    return metadata == null ? Map.of() : Json.parse(Json.bytes(metadata), Map.class);
  }
}
