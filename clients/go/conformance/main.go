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
	Op         string
	ID         shanraq.Uint128
	AccountID  shanraq.Uint128 `json:"account_id"`
	PendingID  shanraq.Uint128 `json:"pending_id"`
	TransferID shanraq.Uint128 `json:"transfer_id"`
	Amount     *shanraq.Uint128
	Beside     *shanraq.Uint128
	Accounts   []shanraq.NewAccount
	Transfers  []json.RawMessage
	Transfer   shanraq.NewTransfer
	Postings   []shanraq.Posting
	Code       uint16
	PageSize   int `json:"page_size"`
	Count      int
	Cursor     string
	Secret     string
	Headers    map[string]string
	Body       string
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
			err = output.Encode(handle(context.Background(), client, r))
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
		results, err := client.CreateAccounts(ctx, r.Accounts)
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
			var transfer shanraq.NewTransfer
			if json.Unmarshal(text, &transfer) != nil {
				// The library's types cannot hold a number that is out of range.
				outcomes[i] = object{"outcome": "not_done"}
				continue
			}
			calls.Go(func() { outcomes[i] = written(client.Transfer(ctx, transfer)) })
		}
		calls.Wait()
		return object{"outcomes": outcomes}
	case "transaction":
		return written(client.Transaction(ctx, shanraq.CreateTransaction{ID: r.ID, Code: r.Code, Postings: r.Postings}))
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
	case "verify_webhook":
		return verify(r)
	}
	panic("unknown operation " + r.Op)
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
	for event, err := range client.Events(ctx, shanraq.QueryEvents{Cursor: r.Cursor}) {
		if err != nil {
			return outcome(err, object{})
		}
		summary := object{"id": event.ID, "type": event.Type, "cursor": event.Cursor}
		if transfer := event.Data.Transfer; transfer != nil {
			summary["transfer_id"] = transfer.ID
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
	events, err := shanraq.VerifyWebhook(headers, []byte(r.Body), r.Secret)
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
	if invalid, ok := errors.AsType[*shanraq.InvalidError](err); ok {
		response["status"] = invalid.Status
	}
	return response
}
