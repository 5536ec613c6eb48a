package shanraq

import (
	"cmp"
	"context"
	"iter"
	"net/http"
)

// Refund pays back all or part of a transfer or capture. It returns the refund's id, which it makes if there is none.
func (c *Client) Refund(ctx context.Context, transferID Uint128, refund CreateRefund) (Uint128, error) {
	return c.followUp(ctx, c.followUpPath(transferID, "refunds"), transferID, &refund, &refund.ID)
}

// Reverse refunds all that remains of a transfer, and returns the reversal's id.
func (c *Client) Reverse(ctx context.Context, transferID Uint128, reversal CreateReversal) (Uint128, error) {
	return c.followUp(ctx, c.followUpPath(transferID, "reversal"), transferID, &reversal, &reversal.ID)
}

// CaptureTransaction posts a held transaction, and returns the capture's id. It posts everything if Amount, Accounts
// and Transfers are nil. With Final set to new(false), the rest stays held.
func (c *Client) CaptureTransaction(ctx context.Context, transactionID Uint128, capture CaptureTransaction) (Uint128, error) {
	if err := checkAmounts(capture.ID, capture.Accounts, capture.Transfers); err != nil {
		return capture.ID, err
	}
	return c.followUp(ctx, "/v1/transactions/"+transactionID.String()+"/capture", transactionID, &capture, &capture.ID)
}

// VoidTransaction releases a held transaction, and returns the void's id.
func (c *Client) VoidTransaction(ctx context.Context, transactionID Uint128, void VoidTransaction) (Uint128, error) {
	return c.followUp(ctx, "/v1/transactions/"+transactionID.String()+"/void", transactionID, &void, &void.ID)
}

// AdjustTransaction increases or extends a held transaction, and returns the adjustment's id.
func (c *Client) AdjustTransaction(ctx context.Context, transactionID Uint128, adjustment AdjustHold) (Uint128, error) {
	if err := checkAmounts(adjustment.ID, adjustment.AddAccounts, nil); err != nil {
		return adjustment.ID, err
	}
	return c.followUp(ctx, "/v1/transactions/"+transactionID.String()+"/adjust", transactionID, &adjustment, &adjustment.ID)
}

// CaptureTransfer is [Client.CaptureTransaction] for one hold. Unlike [Client.Capture], it also works after an earlier
// capture or an adjustment. The id that it returns is a transaction's.
func (c *Client) CaptureTransfer(ctx context.Context, holdID Uint128, capture CaptureTransaction) (Uint128, error) {
	if err := checkAmounts(capture.ID, capture.Accounts, capture.Transfers); err != nil {
		return capture.ID, err
	}
	return c.followUp(ctx, c.followUpPath(holdID, "capture"), holdID, &capture, &capture.ID)
}

// VoidTransfer releases what remains of a hold. Unlike [Client.Void], it also works after a capture or an adjustment.
func (c *Client) VoidTransfer(ctx context.Context, holdID Uint128, void VoidTransaction) (Uint128, error) {
	return c.followUp(ctx, c.followUpPath(holdID, "void"), holdID, &void, &void.ID)
}

// AdjustTransfer increases or extends a hold, and returns the adjustment's id.
func (c *Client) AdjustTransfer(ctx context.Context, holdID Uint128, adjustment AdjustHold) (Uint128, error) {
	if err := checkAmounts(adjustment.ID, adjustment.AddAccounts, nil); err != nil {
		return adjustment.ID, err
	}
	return c.followUp(ctx, c.followUpPath(holdID, "adjust"), holdID, &adjustment, &adjustment.ID)
}

// RefundTransaction atomically refunds Amount, Accounts or Transfers, and returns the refund's id. A list to which
// nothing was appended must not refund everything, so it is rejected. Use [Client.ReverseTransaction] for that.
func (c *Client) RefundTransaction(ctx context.Context, transactionID Uint128, refund RefundTransaction) (Uint128, error) {
	if refund.Amount == nil && len(refund.Accounts)+len(refund.Transfers) == 0 {
		return refund.ID, invalid([]Uint128{refund.ID}, "the refund has no Amount, Accounts or Transfers; use ReverseTransaction to refund everything")
	}
	if err := checkAmounts(refund.ID, refund.Accounts, refund.Transfers); err != nil {
		return refund.ID, err
	}
	return c.followUp(ctx, "/v1/transactions/"+transactionID.String()+"/refunds", transactionID, &refund, &refund.ID)
}

// ReverseTransaction refunds all that remains of a transaction, and returns the reversal's id.
func (c *Client) ReverseTransaction(ctx context.Context, transactionID Uint128, reversal CreateReversal) (Uint128, error) {
	return c.followUp(ctx, "/v1/transactions/"+transactionID.String()+"/reversal", transactionID, &reversal, &reversal.ID)
}

func checkAmounts(id Uint128, accounts []AccountAmount, legs []TransferAmount) error {
	for _, account := range accounts {
		if account.Amount == nil {
			return invalid([]Uint128{id}, "account "+cmp.Or(account.AccountNumber, account.AccountID.String())+" has no Amount; use new(shanraq.U128(0)) for 0")
		}
	}
	for _, leg := range legs {
		if leg.Amount == nil {
			return invalid([]Uint128{id}, "leg "+leg.TransferID.String()+" has no Amount; use new(shanraq.U128(0)) for 0")
		}
	}
	return nil
}

func (c *Client) followUpPath(transferID Uint128, action string) string {
	path := "/v1/transfers/" + transferID.String() + "/" + action
	if c.prefersTransfer {
		return path + "?kind=transfer"
	}
	return path
}

// followUp books a record that refers to an original. id points into the record.
func (c *Client) followUp(ctx context.Context, path string, original Uint128, record any, id *Uint128) (Uint128, error) {
	ctx, cancel := context.WithTimeout(ctx, c.deadline)
	defer cancel()
	body, err := c.prepare(ctx, record, id, original)
	if err != nil {
		return *id, err
	}
	r := request{method: http.MethodPost, path: path, body: body}
	booking, err := call(ctx, c, []Uint128{*id}, r, func(booking Booking) bool {
		return !booking.ID.IsZero() && (id.IsZero() || booking.ID == *id)
	})
	if err != nil {
		return *id, err
	}
	return booking.ID, nil
}

// CancelTransfers cancels scheduled transfers. Only the results cancelled and already_cancelled mean success.
func (c *Client) CancelTransfers(ctx context.Context, ids []Uint128) ([]CancelResult, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	r := Request{Method: http.MethodPost, Path: "/v1/transfers/cancel", Body: map[string]any{"ids": ids}, Idempotent: true}
	reply, err := send(ctx, c, ids, r, func(reply CancelResults) bool { return len(reply.Results) == len(ids) })
	return reply.Results, err
}

// Preview returns what the ledger would answer now, and books nothing.
func (c *Client) Preview(ctx context.Context, transfer NewTransfer) (Preview, error) {
	if err := checkPosts(transfer); err != nil {
		return Preview{}, err
	}
	return c.preview(ctx, "/v1/transfers/preview", transfer)
}

// PreviewTransaction returns what the ledger would answer now, and books nothing.
func (c *Client) PreviewTransaction(ctx context.Context, transaction CreateTransaction) (Preview, error) {
	return c.preview(ctx, "/v1/transactions/preview", transaction)
}

func (c *Client) preview(ctx context.Context, path string, body any) (Preview, error) {
	r := Request{Method: http.MethodPost, Path: path, Body: body}
	return send(ctx, c, nil, r, func(preview Preview) bool { return preview.Result != "" })
}

// GetTransaction returns a transaction with its state, totals and legs.
func (c *Client) GetTransaction(ctx context.Context, id Uint128) (StoredTransaction, error) {
	r := request{method: http.MethodGet, path: "/v1/transactions/" + id.String()}
	return read(ctx, c, r, func(transaction StoredTransaction) bool { return transaction.ID == id })
}

// GetPayment returns the payment that a transfer belongs to, with its state, captures and refunds.
func (c *Client) GetPayment(ctx context.Context, transferID Uint128) (Payment, error) {
	r := request{method: http.MethodGet, path: "/v1/transfers/" + transferID.String() + "/payment"}
	return read(ctx, c, r, func(payment Payment) bool { return payment.Legs != nil })
}

// Payments iterates over the payments with exactly this reference, newest first. An error ends the iteration.
func (c *Client) Payments(ctx context.Context, reference string) iter.Seq2[Payment, error] {
	return paginate[Payment, PaymentPage](ctx, c, "", func(page string) (request, error) {
		body, err := encode(QueryPayments{Reference: reference, Page: page})
		return request{method: http.MethodPost, path: "/v1/payments/query", body: body}, err
	})
}

func (p PaymentPage) contents() ([]Payment, string) { return p.Payments, p.NextPage }
