package shanraq

import (
	"context"
	"net/http"
)

// CorrectCustomer corrects the holder of all of a customer's accounts, and returns their ids. An empty field is kept.
//
// If the correction needs approval, the error wraps an [InvalidError], or a [WaitingError] after [Client.WithReview].
func (c *Client) CorrectCustomer(ctx context.Context, customer Uint128, correction CorrectHolder) ([]Uint128, error) {
	return c.correct(ctx, "/v1/customers/"+customer.String(), correction)
}

// CorrectAccount is [Client.CorrectCustomer] for one account.
func (c *Client) CorrectAccount(ctx context.Context, accountID Uint128, correction CorrectHolder) error {
	_, err := c.correct(ctx, "/v1/accounts/"+accountID.String(), correction)
	return err
}

func (c *Client) correct(ctx context.Context, holder string, correction CorrectHolder) ([]Uint128, error) {
	r := Request{Method: http.MethodPost, Path: holder + "/corrections", Body: correction, Idempotent: true}
	reply, err := send(ctx, c, writeWithoutIDs, r, func(reply HolderCorrected) bool { return reply.AccountIds != nil })
	return reply.AccountIds, err
}

// CustomerTotals adds up the accounts of a customer that you may read, for each currency.
func (c *Client) CustomerTotals(ctx context.Context, customer Uint128) ([]CurrencyTotal, error) {
	r := request{method: http.MethodGet, path: "/v1/customers/" + customer.String() + "/totals"}
	reply, err := read(ctx, c, r, func(reply CustomerTotals) bool { return reply.Totals != nil })
	return reply.Totals, err
}
