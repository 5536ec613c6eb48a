package shanraq

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
)

// AccountParts are the optional parts of an account that [Client.OpenAccount] opens.
type AccountParts struct {
	// ID is made by the library if it is 0.
	ID Uint128
	// Kind is [NewAccountKindCustomer] by default. Such an account cannot be overdrawn beyond its limit.
	Kind NewAccountKind
	// AccountNumber is a permanent IBAN or other number.
	AccountNumber string
	// Customer is your id of the account's owner.
	Customer       Uint128
	OverdraftLimit Uint128
	Metadata       json.RawMessage
}

// OpenAccount opens an account with all its parts, and returns its id, also with an error. A second call opens another
// account, unless it has the same ID or idempotency key. [Client.CreateAccount] takes every other field.
//
// If a part needs approval, the error wraps an [InvalidError], or a [WaitingError] after [Client.WithReview].
func (c *Client) OpenAccount(ctx context.Context, name, currency string, parts AccountParts) (Uint128, error) {
	return c.CreateAccount(ctx, NewAccount{
		ID: parts.ID, Name: name, Currency: currency, Kind: cmp.Or(parts.Kind, NewAccountKindCustomer),
		AccountNumber: parts.AccountNumber, Customer: parts.Customer, OverdraftLimit: parts.OverdraftLimit,
		Metadata: parts.Metadata,
	})
}

// CreateAccount returns the account's id, which it makes if there is none.
func (c *Client) CreateAccount(ctx context.Context, account NewAccount) (Uint128, error) {
	return only(c.CreateAccounts(ctx, []NewAccount{account}))
}

// SetOverdraft sets how far an account's debits and holds may exceed its posted credits. 0 removes the limit.
//
// If a raise needs approval, the error wraps an [InvalidError], or a [WaitingError] after [Client.WithReview].
func (c *Client) SetOverdraft(ctx context.Context, accountID, limit Uint128) (AccountOverdraft, error) {
	path := "/v1/accounts/" + accountID.String() + "/overdraft"
	r := Request{Method: http.MethodPut, Path: path, Body: SetOverdraft{Limit: limit}, Idempotent: true}
	return send(ctx, c, writeWithoutIDs, r, func(reply AccountOverdraft) bool { return reply.AccountID == accountID })
}

// Transfer books a transfer and returns its id, which it makes if there is none. Concurrent calls share requests.
//
// If the transfer posts a hold with an Amount of 0, it is not sent, and the error wraps an [InvalidError].
func (c *Client) Transfer(ctx context.Context, transfer NewTransfer) (Uint128, error) {
	if err := checkPosts(transfer); err != nil {
		return transfer.ID, err
	}
	return c.transfer(ctx, transfer)
}

func (c *Client) transfer(ctx context.Context, transfer NewTransfer) (Uint128, error) {
	// A key, a review and these flags affect the other transfers of a request.
	if c.idempotencyKey != nil || c.review ||
		slices.Contains(transfer.Flags, TransferFlagLinked) || slices.Contains(transfer.Flags, TransferFlagImported) {
		return only(c.createTransfers(ctx, []NewTransfer{transfer}))
	}
	ctx, cancel := context.WithTimeout(ctx, c.deadline)
	defer cancel()
	body, err := c.prepare(ctx, &transfer, &transfer.ID, transfer.sibling())
	if err != nil {
		return transfer.ID, err
	}
	encoded := encodedTransfer{body, [4]Uint128{transfer.ID, transfer.DebitAccountID, transfer.CreditAccountID, transfer.PendingID}}
	var result TransferResult
	err = c.retry(ctx, []Uint128{transfer.ID}, func() (failed *failure) {
		result, failed = c.attemptBatched(ctx, encoded)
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
	// Currency must be that of the hold, if it is set.
	Currency string
	// AccountingDate is the day on which it counts in the financial reports, such as 2026-11-30.
	AccountingDate string
	// The capture inherits the details that it does not state.
	Debtor, Creditor                *Party
	Remittance, EndToEndID, Purpose string
}

// Capture ends a hold by booking it, and returns the capture's id.
func (c *Client) Capture(ctx context.Context, capture NewCapture) (Uint128, error) {
	return c.transfer(ctx, capture.transfer())
}

// CaptureLinked captures all of the holds or none, and returns the captures' ids in order. If the ledger refuses one
// capture, the error has its reason. The holds must be on one shard.
func (c *Client) CaptureLinked(ctx context.Context, captures []NewCapture) ([]Uint128, error) {
	chain := make([]NewTransfer, len(captures))
	ids := make([]Uint128, len(captures))
	for i, capture := range captures {
		chain[i], ids[i] = capture.transfer(), capture.ID
		if i < len(captures)-1 {
			chain[i].Flags = append(chain[i].Flags, TransferFlagLinked)
		}
	}
	results, err := c.createTransfers(ctx, chain)
	for i, result := range results {
		ids[i] = result.ID
	}
	if err != nil {
		return ids, err
	}
	return ids, chainError(ids, results)
}

// chainError reduces the results of one linked chain to the outcome of the whole chain.
func chainError(ids []Uint128, results []Result) error {
	var cause *RefusedError
	for _, result := range results {
		if doubt, ok := errors.AsType[*UnknownError](result.Err); ok {
			return &UnknownError{ids, doubt.Err}
		}
		refused, ok := errors.AsType[*RefusedError](result.Err)
		if ok && (cause == nil || cause.Result == ResultCodeLinkedEventFailed) {
			cause = refused
		}
	}
	if cause == nil {
		return nil
	}
	return &NotDoneError{ids, cause}
}

func (c NewCapture) transfer() NewTransfer {
	return NewTransfer{
		ID: c.ID, PendingID: c.PendingID, Amount: *cmp.Or(c.Amount, &maxUint128), AccountingDate: c.AccountingDate,
		Metadata: c.Metadata, Currency: c.Currency, Flags: []TransferFlag{TransferFlagPostPendingTransfer},
		Debtor: c.Debtor, Creditor: c.Creditor, Remittance: c.Remittance, EndToEndID: c.EndToEndID, Purpose: c.Purpose,
	}
}

// checkPosts rejects a post of 0. It looks like an omitted amount, but would release the hold and book nothing.
func checkPosts(transfers ...NewTransfer) error {
	index := slices.IndexFunc(transfers, func(transfer NewTransfer) bool {
		return transfer.Amount.IsZero() && slices.Contains(transfer.Flags, TransferFlagPostPendingTransfer)
	})
	if index < 0 {
		return nil
	}
	ids := make([]Uint128, len(transfers))
	for i, transfer := range transfers {
		ids[i] = transfer.ID
	}
	detail := fmt.Sprintf("the transfer that posts hold %s has no Amount; set it to shanraq.FullAmount for the whole "+
		"hold, or use Capture or CaptureLinked to post 0", transfers[index].PendingID)
	return invalid(ids, detail)
}

// NewVoid releases a hold.
type NewVoid struct {
	// ID is the void's own id. The library makes one if it is 0.
	ID Uint128
	// PendingID is the id of the hold.
	PendingID Uint128
	Metadata  json.RawMessage
	// Currency must be that of the hold, if it is set.
	Currency string
	// The void inherits the details that it does not state.
	Debtor, Creditor                *Party
	Remittance, EndToEndID, Purpose string
}

// Void ends a hold without booking it, and returns the void's id.
func (c *Client) Void(ctx context.Context, void NewVoid) (Uint128, error) {
	return c.Transfer(ctx, NewTransfer{
		ID: void.ID, PendingID: void.PendingID, Metadata: void.Metadata, Currency: void.Currency,
		Debtor: void.Debtor, Creditor: void.Creditor,
		Remittance: void.Remittance, EndToEndID: void.EndToEndID, Purpose: void.Purpose,
		Flags: []TransferFlag{TransferFlagVoidPendingTransfer},
	})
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
		return (transaction.ID.IsZero() || reply.ID == transaction.ID) && reply.Result != ""
	})
	if err != nil {
		return transaction.ID, err
	}
	var result TransferResult
	if i := reply.FailedTransfer; i >= 0 && i < len(reply.Transfers) {
		result = reply.Transfers[i]
	}
	result.Result = reply.Result
	return reply.ID, result.err(reply.ID)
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
