package shanraq

import (
	"context"
	"fmt"
	"math/big"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Bound is one end of a statement's period. Make it with [Day] or [Instant].
type Bound struct{ text string }

// Day is a whole day in the statement's time zone.
func Day(year int, month time.Month, day int) Bound {
	return Bound{fmt.Sprintf("%04d-%02d-%02d", year, month, day)}
}

// Instant is an exact time.
func Instant(t time.Time) Bound { return Bound{t.UTC().Format(time.RFC3339Nano)} }

// QueryStatement selects what a statement covers. The zero value is everything that was booked until now.
type QueryStatement struct {
	// From and To are both inclusive.
	From, To Bound
	// TimeZone is a name such as Asia/Almaty, or an offset such as +05:00. The default is the bank's.
	TimeZone string
	// Pending adds the open holds.
	Pending bool
}

// Decimal is an exact amount in major units, such as "-12.50". It has as many decimal places as its currency.
type Decimal string

// MinorUnits returns -1250 for "-12.50", or nil if d is not a number.
func (d Decimal) MinorUnits() *big.Int {
	n, _ := new(big.Int).SetString(strings.Replace(string(d), ".", "", 1), 10)
	return n
}

// Statement has an account's entries and balances for a period. A balance is credits minus debits.
//
// The OpenAPI specification describes a statement only as a file, so this type is not generated.
type Statement struct {
	AccountID Uint128 `json:"account_id"`
	// Account is the IBAN or other number.
	Account        string           `json:"account"`
	Owner          string           `json:"owner"`
	Currency       string           `json:"currency"`
	Scale          int              `json:"scale"`
	From           time.Time        `json:"from"`
	To             time.Time        `json:"to"`
	Created        time.Time        `json:"created"`
	OpeningBalance Decimal          `json:"opening_balance"`
	ClosingBalance Decimal          `json:"closing_balance"`
	TotalCredits   Decimal          `json:"total_credits"`
	TotalDebits    Decimal          `json:"total_debits"`
	Entries        []StatementEntry `json:"entries"`
}

// StatementEntry is one transfer or open hold.
type StatementEntry struct {
	Timestamp time.Time `json:"timestamp"`
	// Status is booked or pending.
	Status string `json:"status"`
	// Direction is [SideCredit] for money that came into the account.
	Direction    Side    `json:"direction"`
	Amount       Decimal `json:"amount"`
	TransferID   Uint128 `json:"transfer_id"`
	Code         uint16  `json:"code"`
	EndToEndID   string  `json:"end_to_end_id"`
	OtherName    string  `json:"other_name"`
	OtherAccount string  `json:"other_account"`
	Remittance   string  `json:"remittance"`
	// RemittanceOmitted is how many lines of Remittance were cut off, or nil if that is unknown.
	RemittanceOmitted *int                `json:"remittance_omitted"`
	References        []CreditorReference `json:"references"`
	Purpose           string              `json:"purpose"`
}

// CreditorReference is a structured reference, such as one of the type SCOR.
type CreditorReference struct {
	Reference string `json:"reference"`
	Type      string `json:"type"`
	Issuer    string `json:"issuer"`
}

// Statement returns an account's statement.
func (c *Client) Statement(ctx context.Context, accountID Uint128, query QueryStatement) (Statement, error) {
	parameters := url.Values{"format": {"json"}, "pending": {strconv.FormatBool(query.Pending)}}
	for name, value := range map[string]string{"from": query.From.text, "to": query.To.text, "time_zone": query.TimeZone} {
		if value != "" {
			parameters.Set(name, value)
		}
	}
	r := request{method: http.MethodGet, path: "/v1/accounts/" + accountID.String() + "/statement?" + parameters.Encode()}
	return read(ctx, c, r, func(statement Statement) bool {
		return statement.AccountID == accountID && statement.Entries != nil
	})
}
