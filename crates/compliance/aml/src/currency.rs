//! What counts as a small total in each currency.

/// The small total in whole units, with the currencies to which it applies. Each is worth roughly 2,000 euros. The
/// grouping is a model's estimate and only needs to be right within a factor of two.
const SMALL_TOTALS: [(u128, &str); 13] = [
    (700, "BHD KWD OMR"),
    (
        2_000,
        "AUD AZN BMD BND BSD CAD CHF EUR FKP GBP GIP JOD KYD NZD PAB SGD SHP USD",
    ),
    (4_000, "AWG BAM BBD BGN BZD FJD GEL PGK TND TOP WST XCD XCG"),
    (
        10_000,
        "AED BOB BRL BYN CNY DKK GTQ HKD ILS LYD MYR PEN PLN QAR RON SAR TMT TTD",
    ),
    (20_000, "BWP GHS MAD MOP MVR NOK SBD SCR SEK SVC TJS"),
    (50_000, "CZK HNL LSL MDL MXN NAD NIO SZL THB TWD ZAR ZMW"),
    (100_000, "AFN DOP EGP MKD MRU MUR MZN PHP SRD TRY UAH UYU"),
    (
        250_000,
        "ALL BDT BTN CVE DZD ETB INR ISK JMD JPY KES KGS NPR RSD RUB VUV XPF",
    ),
    (1_000_000, "AMD CRC HUF KMF KZT LKR PKR XAF XOF"),
    (2_500_000, "AOA ARS CLP IQD KRW NGN RWF"),
    (7_500_000, "BIF CDF COP KHR MGA MNT TZS UGX"),
    (25_000_000, "GNF IDR PYG UZS"),
    (50_000_000, "LAK VND"),
];

/// The unit of a ledger's amounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Currency {
    small_total: u128,
}

impl Currency {
    /// `code` is from ISO 4217, and `scale` is the ledger's number of decimal places. Returns `None` if the currency's
    /// value is unknown.
    #[must_use]
    pub fn new(code: &str, scale: u32) -> Option<Self> {
        let is_listed = |codes: &str| codes.split(' ').any(|it| it == code);
        let (units, _) = SMALL_TOTALS.iter().find(|(_, codes)| is_listed(codes))?;
        Some(Self {
            small_total: units.checked_mul(10_u128.checked_pow(scale)?)?,
        })
    }

    /// From this amount on, it matters whether a payment comes from the payee's own account at another bank. If it does, the
    /// caller names no outside payer, so that the payment is part of no fan or cycle.
    #[must_use]
    pub fn own_account_minimum(self) -> u128 {
        self.small_total / 2
    }

    /// In minor units.
    pub(crate) fn small_total(self) -> u128 {
        self.small_total
    }
}
