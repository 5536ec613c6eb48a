package shanraq.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static shanraq.client.FakeNode.ok;

import java.math.BigInteger;
import java.util.List;
import org.junit.jupiter.api.Test;
import shanraq.client.model.NewTransfer;
import shanraq.client.model.QueryAccounts;
import shanraq.client.model.StoredAccount;
import shanraq.client.model.StoredTransfer;

class DataTest {
  private static final BigInteger TOO_LARGE = BigInteger.ONE.shiftLeft(128);

  @Test
  void numbersAndUnknownValuesSurviveRoundTrip() {
    var json =
        """
        {"amount":"340282366920938463463374607431768211455","flags":["future"],\
        "metadata":{"a":[0.1000000000000000000010],"b":18446744073709551617,"c":null,\
        "d":1e99999999999},"extra":1}\
        """;
    var transfer = Json.parse(json.getBytes(UTF_8), StoredTransfer.class);
    assertEquals(TOO_LARGE.subtract(BigInteger.ONE), transfer.amount());
    assertEquals(1, transfer.unknownFields().get("extra"));
    assertEquals(json, new String(Json.bytes(Json.tree(transfer)), UTF_8));
  }

  @Test
  void rangeErrorsNameTheField() {
    var transfer = new NewTransfer();
    var error = assertThrows(IllegalArgumentException.class, () -> transfer.amount(TOO_LARGE));
    assertTrue(error.getMessage().startsWith("amount"));
    assertThrows(IllegalArgumentException.class, () -> transfer.debitAccountId(-1));
    assertThrows(IllegalArgumentException.class, () -> transfer.userData64(TOO_LARGE.sqrt()));
    assertThrows(IllegalArgumentException.class, () -> transfer.code(65536));
  }

  @Test
  void idsIncreaseWhenTheClockStandsOrStepsBack() {
    var sequence = new IdSequence(46);
    var last = BigInteger.ZERO;
    for (long nowMs : new long[] {1000, 1000, 999, 1001, 5}) {
      var id = sequence.next(nowMs);
      assertTrue(id.compareTo(last) > 0);
      last = id;
    }
  }

  @Test
  void idsFollowWeightsAndSiblings() throws Exception {
    var placement = "{'shards':[{'weight':0},{'weight':3,'prefix':'80000000ab'}]}";
    try (var node = FakeNode.replying(ok(placement))) {
      var client = node.client();
      var id = client.newId();
      assertEquals("80000000ab", id.shiftRight(88).toString(16));
      assertEquals(id.shiftRight(88), client.newIdBeside(id).shiftRight(88));
      assertFalse(client.newIdBeside(BigInteger.TEN).testBit(127));
      assertFalse(client.newIdBeside(id.flipBit(100)).testBit(127));
    }
  }

  @Test
  void pagingContinuesPastAnEmptyPage() throws Exception {
    try (var node =
        FakeNode.replying(
            ok("{'accounts':[{'id':'1'}],'next_page':'a'}"),
            ok("{'accounts':[],'next_page':'b'}"),
            ok("{'accounts':[{'id':'2'}]}"))) {
      var ids = node.client().queryAccounts(new QueryAccounts()).map(StoredAccount::id);
      assertEquals(1, node.requests.size());
      assertEquals(List.of(BigInteger.ONE, BigInteger.TWO), ids.toList());
      assertEquals("b", node.requests.get(2).body().get("page").asText());
    }
  }
}
