package shanraq

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
)

// CreateAccount returns the account's id, which it makes if there is none.
func (c *Client) CreateAccount(ctx context.Context, account NewAccount) (Uint128, error) {
	return only(c.CreateAccounts(ctx, []NewAccount{account}))
}

// Transfer books a transfer and returns its id, which it makes if there is none. Concurrent calls share requests.
func (c *Client) Transfer(ctx context.Context, transfer NewTransfer) (Uint128, error) {
	// These flags affect the other transfers of a request.
	if slices.Contains(transfer.Flags, TransferFlagLinked) || slices.Contains(transfer.Flags, TransferFlagImported) {
		return only(c.CreateTransfers(ctx, []NewTransfer{transfer}))
	}
	ctx, cancel := context.WithTimeout(ctx, c.deadline)
	defer cancel()
	body, err := c.prepare(ctx, &transfer, &transfer.ID, transfer.sibling())
	if err != nil {
		return transfer.ID, err
	}
	var result TransferResult
	err = c.retry(ctx, []Uint128{transfer.ID}, func() (failed *failure) {
		result, failed = c.batcher.attempt(ctx, body)
		return failed
	})
	if err != nil {
		return transfer.ID, err
	}
	return transfer.ID, result.err(transfer.ID)
}

// Hold reserves the amount until it is captured or voided, or until the transfer's Timeout passes.
func (c *Client) Hold(ctx context.Context, transfer NewTransfer) (Uint128, error) {
	if !slices.Contains(transfer.Flags, TransferFlagPending) {
		transfer.Flags = append(slices.Clip(transfer.Flags), TransferFlagPending)
	}
	return c.Transfer(ctx, transfer)
}

// NewCapture books all or part of a hold, and releases the rest.
type NewCapture struct {
	// ID is the capture's own id. The library makes one if it is 0.
	ID Uint128
	// PendingID is the id of the hold.
	PendingID Uint128
	// Amount is the part to book, or nil for the whole hold.
	Amount   *Uint128
	Metadata json.RawMessage
}

// Capture ends a hold by booking it, and returns the capture's id.
func (c *Client) Capture(ctx context.Context, capture NewCapture) (Uint128, error) {
	return c.Transfer(ctx, NewTransfer{
		ID: capture.ID, PendingID: capture.PendingID, Amount: *cmp.Or(capture.Amount, &maxUint128),
		Metadata: capture.Metadata, Flags: []TransferFlag{TransferFlagPostPendingTransfer},
	})
}

// NewVoid releases a hold.
type NewVoid struct {
	// ID is the void's own id. The library makes one if it is 0.
	ID Uint128
	// PendingID is the id of the hold.
	PendingID Uint128
	Metadata  json.RawMessage
}

// Void ends a hold without booking it, and returns the void's id.
func (c *Client) Void(ctx context.Context, void NewVoid) (Uint128, error) {
	return c.Transfer(ctx, NewTransfer{
		ID: void.ID, PendingID: void.PendingID, Metadata: void.Metadata,
		Flags: []TransferFlag{TransferFlagVoidPendingTransfer},
	})
}

// Refund pays back all or part of a transfer or capture. It returns the refund's id, which it makes if there is none.
func (c *Client) Refund(ctx context.Context, transferID Uint128, refund CreateRefund) (Uint128, error) {
	ctx, cancel := context.WithTimeout(ctx, c.deadline)
	defer cancel()
	body, err := c.prepare(ctx, &refund, &refund.ID, transferID)
	if err != nil {
		return refund.ID, err
	}
	r := request{method: http.MethodPost, path: "/v1/transfers/" + transferID.String() + "/refunds", body: body}
	_, err = call(ctx, c, []Uint128{refund.ID}, r, func(booking Booking) bool { return booking.ID == refund.ID })
	return refund.ID, err
}

// Transaction applies postings atomically. It returns the transaction's id, which it makes if there is none.
func (c *Client) Transaction(ctx context.Context, transaction CreateTransaction) (Uint128, error) {
	ctx, cancel := context.WithTimeout(ctx, c.deadline)
	defer cancel()
	var sibling Uint128
	if i := slices.IndexFunc(transaction.Postings, func(p Posting) bool { return p.Side == SideDebit }); i >= 0 {
		sibling = transaction.Postings[i].AccountID
	}
	body, err := c.prepare(ctx, &transaction, &transaction.ID, sibling)
	if err != nil {
		return transaction.ID, err
	}
	r := request{method: http.MethodPost, path: "/v1/transactions", body: body}
	reply, err := call(ctx, c, []Uint128{transaction.ID}, r, func(reply TransactionResult) bool {
		return reply.ID == transaction.ID && reply.Result != ""
	})
	if err != nil {
		return transaction.ID, err
	}
	var result TransferResult
	if i := reply.FailedTransfer; i >= 0 && i < len(reply.Transfers) {
		result = reply.Transfers[i]
	}
	result.Result = reply.Result
	return transaction.ID, result.err(transaction.ID)
}

func (t NewTransfer) sibling() Uint128 { return cmp.Or(t.PendingID, t.DebitAccountID) }

// prepare encodes a record once for all attempts. id points into the record, and is filled in if it is 0.
func (c *Client) prepare(ctx context.Context, record any, id *Uint128, sibling Uint128) ([]byte, error) {
	if err := c.ensureID(ctx, id, sibling); err != nil {
		return nil, err
	}
	body, err := encode(record)
	if err != nil {
		return nil, &NotDoneError{[]Uint128{*id}, err}
	}
	return body, nil
}
