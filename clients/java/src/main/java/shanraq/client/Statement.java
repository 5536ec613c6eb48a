package shanraq.client;

import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.databind.PropertyNamingStrategies.SnakeCaseStrategy;
import com.fasterxml.jackson.databind.annotation.JsonNaming;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.OffsetDateTime;
import java.util.List;

/**
 * An account's entries and balances for a period. Amounts are in major units, such as 12.50, and a
 * balance is credits minus debits. A text that the ledger does not have is null.
 *
 * <p>The OpenAPI specification describes a statement only as a file, so this type is not generated.
 *
 * @param account the IBAN or other number
 */
@JsonNaming(SnakeCaseStrategy.class)
@JsonIgnoreProperties(ignoreUnknown = true)
public record Statement(
    BigInteger accountId,
    String account,
    String owner,
    String currency,
    int scale,
    OffsetDateTime from,
    OffsetDateTime to,
    OffsetDateTime created,
    BigDecimal openingBalance,
    BigDecimal closingBalance,
    BigDecimal totalCredits,
    BigDecimal totalDebits,
    List<Entry> entries) {

  /**
   * One transfer or open hold.
   *
   * @param status {@code booked} or {@code pending}
   * @param direction {@code credit} for money that came into the account, or {@code debit}
   * @param remittanceOmitted how many lines of the remittance were cut off, or null if unknown
   */
  @JsonNaming(SnakeCaseStrategy.class)
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Entry(
      OffsetDateTime timestamp,
      String status,
      String direction,
      BigDecimal amount,
      BigInteger transferId,
      int code,
      String endToEndId,
      String otherName,
      String otherAccount,
      String remittance,
      Integer remittanceOmitted,
      List<CreditorReference> references,
      String purpose) {}

  /** A structured reference, such as one of the type {@code SCOR}. */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record CreditorReference(String reference, String type, String issuer) {}
}
