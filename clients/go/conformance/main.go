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
	PendingID     shanraq.Uint128 `json:"pending_id"`
	TransferID    shanraq.Uint128 `json:"transfer_id"`
	Amount        *shanraq.Uint128
	Beside        *shanraq.Uint128
	Accounts      json.RawMessage
	Transfers     []json.RawMessage
	Transfer      shanraq.NewTransfer
	Postings      []shanraq.Posting
	Code          uint16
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
	Currency      string
	Final         *bool
	AddAmount     shanraq.Uint128         `json:"add_amount"`
	AddAccounts   []shanraq.AccountAmount `json:"add_accounts"`
	Timeout       *uint32
	Types         []string
	Transactions  []shanraq.CreateTransaction
	writeOptions
}

type writeOptions struct {
	Key    *string `json:"idempotency_key"`
	Review bool
}

func (o writeOptions) apply(client *shanraq.Client) *shanraq.Client {
	if o.Review {
		client = client.WithReview()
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
		err := input.Decode(&r)
		if err == io.EOF {
			return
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
		results, err := client.CreateAccounts(ctx, accounts[shanraq.NewAccount](r))
		for _, result := range results {
			if result.Err != nil {
				return written(result.ID, result.Err)
			}
		}
		return outcome(err, object{})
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
		return written(client.Capture(ctx, shanraq.NewCapture{ID: r.ID, PendingID: r.PendingID, Amount: r.Amount}))
	case "void":
		return written(client.Void(ctx, shanraq.NewVoid{ID: r.ID, PendingID: r.PendingID}))
	case "refund":
		return written(client.Refund(ctx, r.TransferID, shanraq.CreateRefund{ID: r.ID, Amount: *r.Amount}))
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

// accounts decodes the field of that name, whose type depends on the operation.
func accounts[T any](r request) (list []T) {
	if r.Accounts != nil {
		if err := json.Unmarshal(r.Accounts, &list); err != nil {
			panic(err)
		}
	}
	return list
}

func handlePayment(ctx context.Context, client *shanraq.Client, r request) object {
	transaction := shanraq.CreateTransaction{ID: r.ID, Code: r.Code, Postings: r.Postings, Pending: r.Pending, Reference: r.Reference, Currency: r.Currency}
	var legs []shanraq.TransferAmount
	if err := json.Unmarshal(shanraq.Must(json.Marshal(r.Transfers)), &legs); err != nil {
		panic(err)
	}
	capture := shanraq.CaptureTransaction{ID: r.ID, Amount: r.Amount, Accounts: accounts[shanraq.AccountAmount](r), Transfers: legs, Final: r.Final}
	adjustment := shanraq.AdjustHold{ID: r.ID, AddAmount: r.AddAmount, AddAccounts: r.AddAccounts, Timeout: r.Timeout}
	switch r.Op {
	case "transaction":
		return written(client.Transaction(ctx, transaction))
	case "reverse":
		return written(client.Reverse(ctx, r.TransferID, shanraq.CreateReversal{ID: r.ID}))
	case "capture_transaction":
		return written(client.CaptureTransaction(ctx, r.TransactionID, capture))
	case "adjust_transaction":
		return written(client.AdjustTransaction(ctx, r.TransactionID, adjustment))
	case "capture_transfer":
		return written(client.CaptureTransfer(ctx, r.TransferID, capture))
	case "void_transfer":
		return written(client.VoidTransfer(ctx, r.TransferID, shanraq.VoidTransaction{ID: r.ID}))
	case "adjust_transfer":
		return written(client.AdjustTransfer(ctx, r.TransferID, adjustment))
	case "void_transaction":
		return written(client.VoidTransaction(ctx, r.TransactionID, shanraq.VoidTransaction{ID: r.ID}))
	case "refund_transaction":
		return written(client.RefundTransaction(ctx, r.TransactionID, shanraq.RefundTransaction{ID: r.ID, Amount: r.Amount, Accounts: accounts[shanraq.AccountAmount](r), Transfers: legs}))
	case "reverse_transaction":
		return written(client.ReverseTransaction(ctx, r.TransactionID, shanraq.CreateReversal{ID: r.ID}))
	case "preview":
		return previewed(client.Preview(ctx, r.Transfer))
	case "preview_transaction":
		return previewed(client.PreviewTransaction(ctx, transaction))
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
