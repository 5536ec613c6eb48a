// Command conformance drives the library for the conformance suite, with one JSON object per line.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	"shanraq"
)

type request struct {
	Op            string
	ID            shanraq.Uint128
	AccountID     shanraq.Uint128 `json:"account_id"`
	TransferID    shanraq.Uint128 `json:"transfer_id"`
	Customer      shanraq.Uint128
	Amount        *shanraq.Uint128
	Beside        *shanraq.Uint128
	Transfers     []json.RawMessage
	Transfer      shanraq.NewTransfer
	PageSize      int `json:"page_size"`
	Count         int
	Cursor        string
	Secret        string
	Headers       map[string]string
	Body          any
	IDs           []shanraq.Uint128
	TransactionID shanraq.Uint128 `json:"transaction_id"`
	Pending       bool
	Reference     string
	Method        string
	Path          string
	URL           string
	Types         []string
	Transactions  []shanraq.CreateTransaction
	From, To      string
	TimeZone      string `json:"time_zone"`
	writeOptions
	// line is the whole request, from which the library's own types read their fields.
	line json.RawMessage
}

// fields decodes the request as one of the library's types.
func fields[T any](r request) (value T) {
	if err := json.Unmarshal(r.line, &value); err != nil {
		panic(err)
	}
	return value
}

type writeOptions struct {
	Key            *string `json:"idempotency_key"`
	Review         bool
	PreferTransfer bool `json:"prefer_transfer"`
}

func (o writeOptions) apply(client *shanraq.Client) *shanraq.Client {
	if o.Review {
		client = client.WithReview()
	}
	if o.PreferTransfer {
		client = client.WithPreferTransfer()
	}
	if o.Key == nil {
		return client
	}
	return client.WithIdempotencyKey(*o.Key)
}

type object = map[string]any

func main() {
	client := shanraq.Must(shanraq.New(shanraq.Options{
		Deadline:       milliseconds("CONFORMANCE_DEADLINE_MS"),
		AttemptTimeout: milliseconds("CONFORMANCE_ATTEMPT_MS"),
	}))
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var r request
		err := input.Decode(&r.line)
		if err == io.EOF {
			return
		}
		if err == nil {
			err = json.Unmarshal(r.line, &r)
		}
		if err == nil {
			err = output.Encode(handle(context.Background(), r.apply(client), r))
		}
		if err != nil {
			log.Fatal(err)
		}
	}
}

func milliseconds(variable string) time.Duration {
	ms, _ := strconv.Atoi(os.Getenv(variable))
	return time.Duration(ms) * time.Millisecond
}

func handle(ctx context.Context, client *shanraq.Client, r request) object {
	switch r.Op {
	case "create_accounts":
		return firstRefusal(client.CreateAccounts(ctx, fields[struct{ Accounts []shanraq.NewAccount }](r).Accounts))
	case "create_transfers":
		return firstRefusal(client.CreateTransfers(ctx, fields[struct{ Transfers []shanraq.NewTransfer }](r).Transfers))
	case "correct_customer":
		ids, err := client.CorrectCustomer(ctx, r.Customer, fields[shanraq.CorrectHolder](r))
		return outcome(err, object{"account_ids": ids})
	case "correct_account":
		return outcome(client.CorrectAccount(ctx, r.AccountID, fields[shanraq.CorrectHolder](r)), object{})
	case "customer_totals":
		return totals(client.CustomerTotals(ctx, r.Customer))
	case "open_account":
		it := fields[shanraq.NewAccount](r)
		return written(client.OpenAccount(ctx, it.Name, it.Currency, shanraq.AccountParts{
			ID: it.ID, Kind: it.Kind, AccountNumber: it.AccountNumber, Customer: it.Customer,
			OverdraftLimit: it.OverdraftLimit, Metadata: it.Metadata,
		}))
	case "statement":
		return statement(ctx, client, r)
	case "transfers":
		outcomes := make([]object, len(r.Transfers))
		var calls sync.WaitGroup
		for i, text := range r.Transfers {
			var transfer struct {
				shanraq.NewTransfer
				writeOptions
			}
			if json.Unmarshal(text, &transfer) != nil {
				// The library's types cannot hold a number that is out of range.
				outcomes[i] = object{"outcome": "not_done"}
				continue
			}
			calls.Go(func() { outcomes[i] = written(transfer.apply(client).Transfer(ctx, transfer.NewTransfer)) })
		}
		calls.Wait()
		return object{"outcomes": outcomes}
	case "transactions":
		outcomes := make([]object, len(r.Transactions))
		var calls sync.WaitGroup
		for i, transaction := range r.Transactions {
			calls.Go(func() { outcomes[i] = written(client.Transaction(ctx, transaction)) })
		}
		calls.Wait()
		return object{"outcomes": outcomes}
	case "set_overdraft":
		if _, err := client.SetOverdraft(ctx, r.AccountID, *r.Amount); err != nil {
			return outcome(err, object{})
		}
		account, err := client.GetAccount(ctx, r.AccountID)
		return outcome(err, object{"available_with_overdraft": account.AvailableWithOverdraft})
	case "hold":
		return written(client.Hold(ctx, r.Transfer))
	case "capture":
		it := fields[shanraq.NewTransfer](r)
		return written(client.Capture(ctx, shanraq.NewCapture{
			ID: it.ID, PendingID: it.PendingID, Amount: r.Amount, AccountingDate: it.AccountingDate,
			Debtor: it.Debtor, Creditor: it.Creditor,
			Remittance: it.Remittance, EndToEndID: it.EndToEndID, Purpose: it.Purpose,
		}))
	case "void":
		it := fields[shanraq.NewTransfer](r)
		return written(client.Void(ctx, shanraq.NewVoid{
			ID: it.ID, PendingID: it.PendingID, Debtor: it.Debtor, Creditor: it.Creditor,
			Remittance: it.Remittance, EndToEndID: it.EndToEndID, Purpose: it.Purpose,
		}))
	case "refund":
		return written(client.Refund(ctx, r.TransferID, fields[shanraq.CreateRefund](r)))
	case "balance":
		balance, err := client.Balance(ctx, r.AccountID)
		if err != nil {
			return outcome(err, object{})
		}
		return outcome(nil, object{"balance": balance.Balance})
	case "list":
		return list(ctx, client, r)
	case "new_ids":
		ids := make([]shanraq.Uint128, r.Count)
		for i := range ids {
			if r.Beside == nil {
				ids[i] = shanraq.Must(client.NewID(ctx))
			} else {
				ids[i] = shanraq.Must(client.NewIDBeside(ctx, *r.Beside))
			}
		}
		return object{"ids": ids}
	case "events":
		return follow(ctx, client, r)
	case "request":
		body, err := client.Do(ctx, shanraq.Request{Method: r.Method, Path: r.Path, Body: r.Body, Idempotent: r.Key != nil})
		return outcome(err, object{"body": body})
	case "manage_webhook":
		return manageWebhook(ctx, client, r.URL)
	case "verify_webhook":
		return verify(r)
	}
	return handlePayment(ctx, client, r)
}

func handlePayment(ctx context.Context, client *shanraq.Client, r request) object {
	switch r.Op {
	case "transaction":
		return written(client.Transaction(ctx, fields[shanraq.CreateTransaction](r)))
	case "reverse":
		return written(client.Reverse(ctx, r.TransferID, fields[shanraq.CreateReversal](r)))
	case "capture_transaction":
		return written(client.CaptureTransaction(ctx, r.TransactionID, fields[shanraq.CaptureTransaction](r)))
	case "adjust_transaction":
		return written(client.AdjustTransaction(ctx, r.TransactionID, fields[shanraq.AdjustHold](r)))
	case "capture_transfer":
		return written(client.CaptureTransfer(ctx, r.TransferID, fields[shanraq.CaptureTransaction](r)))
	case "void_transfer":
		return written(client.VoidTransfer(ctx, r.TransferID, fields[shanraq.VoidTransaction](r)))
	case "adjust_transfer":
		return written(client.AdjustTransfer(ctx, r.TransferID, fields[shanraq.AdjustHold](r)))
	case "void_transaction":
		return written(client.VoidTransaction(ctx, r.TransactionID, fields[shanraq.VoidTransaction](r)))
	case "refund_transaction":
		return written(client.RefundTransaction(ctx, r.TransactionID, fields[shanraq.RefundTransaction](r)))
	case "reverse_transaction":
		return written(client.ReverseTransaction(ctx, r.TransactionID, fields[shanraq.CreateReversal](r)))
	case "preview":
		return previewed(client.Preview(ctx, r.Transfer))
	case "preview_transaction":
		return previewed(client.PreviewTransaction(ctx, fields[shanraq.CreateTransaction](r)))
	case "cancel":
		var codes []shanraq.CancelResultResult
		results, err := client.CancelTransfers(ctx, r.IDs)
		for _, result := range results {
			codes = append(codes, result.Result)
		}
		return outcome(err, object{"results": codes})
	case "payments":
		states, ids := []shanraq.PaymentState{}, []shanraq.Uint128{}
		for payment, err := range client.Payments(ctx, r.Reference) {
			if err != nil {
				return outcome(err, object{})
			}
			states, ids = append(states, payment.State), append(ids, payment.Legs[0].ID)
		}
		return outcome(nil, object{"states": states, "ids": ids})
	case "transaction_totals":
		stored := shanraq.Must(client.GetTransaction(ctx, r.ID))
		return outcome(nil, object{"state": stored.State, "held": stored.Totals[0].Held, "refundable": stored.Totals[0].Refundable})
	case "transaction_state":
		payment, err := client.GetPayment(ctx, shanraq.Must(client.GetTransaction(ctx, r.ID)).Transfers[0].ID)
		return outcome(err, object{"state": payment.State})
	}
	panic("unknown operation " + r.Op)
}

func firstRefusal(results []shanraq.Result, err error) object {
	for _, result := range results {
		if result.Err != nil {
			return written(result.ID, result.Err)
		}
	}
	return outcome(err, object{})
}

func totals(sums []shanraq.CurrencyTotal, err error) object {
	rows := [][]any{}
	for _, it := range sums {
		rows = append(rows, []any{it.Currency, it.Balance, it.Available})
	}
	return outcome(err, object{"totals": rows})
}

func statement(ctx context.Context, client *shanraq.Client, r request) object {
	query := shanraq.QueryStatement{From: bound(r.From), To: bound(r.To), TimeZone: r.TimeZone, Pending: r.Pending}
	found, err := client.Statement(ctx, r.AccountID, query)
	entries := [][]any{}
	for _, it := range found.Entries {
		entries = append(entries, []any{it.TransferID, it.Status, it.Direction, it.Amount, it.Remittance, it.EndToEndID})
	}
	return outcome(err, object{
		"owner": found.Owner, "closing_balance": found.ClosingBalance, "from_s": found.From.Unix(), "entries": entries,
	})
}

func bound(text string) shanraq.Bound {
	if text == "" {
		return shanraq.Bound{}
	}
	if day, err := time.Parse(time.DateOnly, text); err == nil {
		return shanraq.Day(day.Date())
	}
	return shanraq.Instant(shanraq.Must(time.Parse(time.RFC3339, text)))
}

func previewed(preview shanraq.Preview, err error) object {
	return outcome(err, object{"accepted": preview.Accepted, "result": preview.Result})
}

func manageWebhook(ctx context.Context, client *shanraq.Client, url string) object {
	created, err := client.CreateWebhook(ctx, shanraq.CreateWebhook{URL: url, Types: []string{"hold.placed"}})
	if err != nil {
		return outcome(err, object{})
	}
	id := created.ID
	shanraq.Must(client.UpdateWebhook(ctx, id, shanraq.UpdateWebhook{Types: []string{}, BatchMax: 7}))
	shanraq.Must(client.ReplayWebhook(ctx, id, shanraq.ReplayWebhook{Cursor: shanraq.CursorNow}))
	rotated := shanraq.Must(client.RotateWebhookSecret(ctx, id, shanraq.RotateWebhookSecret{OverlapHours: new(uint32)}))
	var sizes []uint32
	for _, webhook := range shanraq.Must(client.ListWebhooks(ctx)) {
		sizes = append(sizes, webhook.BatchMax)
	}
	return outcome(nil, object{
		"secrets":     []string{created.Secret, rotated.Secret},
		"test_error":  shanraq.Must(client.TestWebhook(ctx, id)).Error,
		"types":       shanraq.Must(client.GetWebhook(ctx, id)).Types,
		"batch_maxes": sizes,
		"state":       shanraq.Must(client.RemoveWebhook(ctx, id)).State,
	})
}

func list(ctx context.Context, client *shanraq.Client, r request) object {
	ids, amounts := []shanraq.Uint128{}, []shanraq.Uint128{}
	query := shanraq.QueryAccountTransfers{Limit: r.PageSize, Order: shanraq.OrderOldestFirst}
	for transfer, err := range client.AccountTransfers(ctx, r.AccountID, query) {
		if err != nil {
			return outcome(err, object{})
		}
		ids, amounts = append(ids, transfer.ID), append(amounts, transfer.Amount)
	}
	return outcome(nil, object{"ids": ids, "amounts": amounts})
}

func follow(ctx context.Context, client *shanraq.Client, r request) object {
	var events []object
	stream := client.Events(ctx, shanraq.QueryEvents{Cursor: r.Cursor, Types: r.Types})
	if !r.Transfer.ID.IsZero() {
		shanraq.Must(client.Transfer(ctx, r.Transfer))
	}
	for event, err := range stream {
		if err != nil {
			return outcome(err, object{})
		}
		summary := object{"id": event.ID, "type": event.Type, "cursor": event.Cursor}
		if transfer := event.Data.Transfer; transfer != nil {
			summary["transfer_id"] = transfer.ID
		}
		if transaction := event.Data.Transaction; transaction != nil {
			summary["state"] = transaction.State
		}
		if events = append(events, summary); len(events) >= r.Count {
			break
		}
	}
	return outcome(nil, object{"events": events})
}

func verify(r request) object {
	headers := http.Header{}
	for name, value := range r.Headers {
		headers[name] = []string{value}
	}
	events, err := shanraq.VerifyWebhook(headers, []byte(r.Body.(string)), r.Secret)
	if err != nil {
		return object{"valid": false}
	}
	ids := []string{}
	for _, event := range events {
		ids = append(ids, event.ID)
	}
	return object{"valid": true, "ids": ids}
}

func written(id shanraq.Uint128, err error) object { return outcome(err, object{"id": id}) }

func outcome(err error, response object) object {
	switch err.(type) {
	case nil:
		response["outcome"] = "done"
	case *shanraq.NotDoneError:
		response["outcome"] = "not_done"
	case *shanraq.UnknownError:
		response["outcome"] = "unknown"
	default:
		panic(err)
	}
	if refused, ok := errors.AsType[*shanraq.RefusedError](err); ok {
		response["result"] = refused.Result
		response["conflict"] = refused.IsConflict()
		response["new_id_required"] = refused.NewIDRequired
	}
	if waiting, ok := errors.AsType[*shanraq.WaitingError](err); ok {
		response["proposal"] = waiting.Proposal
	}
	if invalid, ok := errors.AsType[*shanraq.InvalidError](err); ok {
		response["status"] = invalid.Status
	}
	return response
}
