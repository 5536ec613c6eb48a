package shanraq

import (
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// GetAccount returns the current state of an account. If there is none, the error wraps an [InvalidError] with status 404.
func (c *Client) GetAccount(ctx context.Context, id Uint128) (StoredAccount, error) {
	r := request{method: http.MethodGet, path: "/v1/accounts/" + id.String()}
	return read(ctx, c, r, func(account StoredAccount) bool { return account.ID == id })
}

// GetTransfer returns a transfer as it was applied. If there is none, the error wraps an [InvalidError] with status 404.
func (c *Client) GetTransfer(ctx context.Context, id Uint128) (StoredTransfer, error) {
	r := request{method: http.MethodGet, path: "/v1/transfers/" + id.String()}
	return read(ctx, c, r, func(transfer StoredTransfer) bool { return transfer.ID == id })
}

// Balance returns an account's current balance and totals.
func (c *Client) Balance(ctx context.Context, accountID Uint128) (Balance, error) {
	return c.balance(ctx, accountID, "")
}

// BalanceAt returns an account's balance and totals after all events up to and including a time.
func (c *Client) BalanceAt(ctx context.Context, accountID Uint128, at time.Time) (Balance, error) {
	return c.balance(ctx, accountID, "?at="+at.UTC().Format(time.RFC3339Nano))
}

func (c *Client) balance(ctx context.Context, id Uint128, query string) (Balance, error) {
	r := request{method: http.MethodGet, path: "/v1/accounts/" + id.String() + "/balance" + query}
	return read(ctx, c, r, func(balance Balance) bool { return balance.AccountID == id })
}

// AccountTransfers iterates over an account's transfers and expiries. The query's Limit is the size of a page, and an
// error ends the iteration.
func (c *Client) AccountTransfers(ctx context.Context, accountID Uint128, query QueryAccountTransfers) iter.Seq2[StoredTransfer, error] {
	return paginate[StoredTransfer, TransferPage](ctx, c, query.Page, func(page string) (request, error) {
		query := query
		query.Page = page
		parameters, err := encodeQuery(query)
		return request{method: http.MethodGet, path: "/v1/accounts/" + accountID.String() + "/transfers?" + parameters}, err
	})
}

// Transfers iterates over the transfers that match a query, like [Client.AccountTransfers].
func (c *Client) Transfers(ctx context.Context, query QueryTransfers) iter.Seq2[StoredTransfer, error] {
	return paginate[StoredTransfer, TransferPage](ctx, c, query.Page, func(page string) (request, error) {
		query := query
		query.Page = page
		body, err := encode(query)
		return request{method: http.MethodPost, path: "/v1/transfers/query", body: body}, err
	})
}

// Accounts iterates over the accounts that match a query, like [Client.AccountTransfers].
func (c *Client) Accounts(ctx context.Context, query QueryAccounts) iter.Seq2[StoredAccount, error] {
	return paginate[StoredAccount, AccountPage](ctx, c, query.Page, func(page string) (request, error) {
		query := query
		query.Page = page
		body, err := encode(query)
		return request{method: http.MethodPost, path: "/v1/accounts/query", body: body}, err
	})
}

type page[T any] interface {
	contents() (records []T, next string)
}

func (p AccountPage) contents() ([]StoredAccount, string)   { return p.Accounts, p.NextPage }
func (p TransferPage) contents() ([]StoredTransfer, string) { return p.Transfers, p.NextPage }

func paginate[T any, P page[T]](ctx context.Context, c *Client, first string, requestFor func(string) (request, error)) iter.Seq2[T, error] {
	complete := func(p P) bool {
		records, _ := p.contents()
		return records != nil
	}
	return func(yield func(T, error) bool) {
		var none T
		for token := first; ; {
			r, err := requestFor(token)
			if err != nil {
				yield(none, &NotDoneError{Err: err})
				return
			}
			reply, err := read(ctx, c, r, complete)
			if err != nil {
				yield(none, err)
				return
			}
			records, next := reply.contents()
			for _, record := range records {
				if !yield(record, nil) {
					return
				}
			}
			if token = next; token == "" {
				return
			}
		}
	}
}

// encodeQuery turns the JSON fields of a filter into query parameters. No valid value contains an escape sequence.
func encodeQuery(filter any) (string, error) {
	body, err := encode(filter)
	if err != nil {
		return "", err
	}
	var fields map[string]json.RawMessage
	err = json.Unmarshal(body, &fields)
	parameters := url.Values{}
	for name, value := range fields {
		parameters.Set(name, strings.Trim(string(value), `"`))
	}
	return parameters.Encode(), err
}
