package shanraq

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"
)

func TestAWriteEndsWithTheOutcomeOfAllItsAttempts(t *testing.T) {
	type steps = []http.HandlerFunc
	tooLate := problem(503, `,"retry_after_ms":60000`)
	for name, test := range map[string]struct {
		steps steps
		want  string
	}{
		"exists after a lost response": {steps{drop, results("exists")}, "done"},
		"overload":                     {steps{problem(429, ""), results("created")}, "done"},
		"malformed responses":          {steps{respond(200, "<html>"), respond(200, "{}"), results(""), results("exists")}, "done"},
		"refusal":                      {steps{results("exceeds_credits")}, "not done exceeds_credits true"},
		"new result code":              {steps{results("novel")}, "not done novel false"},
		"refusal after doubt": {
			steps{drop, respond(200, `{"results":[{"result":"id_already_failed","reason":"exceeds_debits"}]}`)},
			"not done exceeds_debits true",
		},
		"invalid":                    {steps{problem(400, "")}, "not done 400"},
		"delay beyond the deadline":  {steps{tooLate}, "not done"},
		"401 after doubt":            {steps{drop, problem(401, "")}, "unknown"},
		"503 after a bare 502":       {steps{respond(502, ""), tooLate}, "unknown"},
		"503 after a reported doubt": {steps{respond(504, `{"outcome":"unknown"}`), tooLate}, "unknown"},
		"bare 503 with Retry-After":  {steps{respond(503, "", "Retry-After", "60")}, "unknown"},
		"truncated body":             {steps{respond(200, "{", "Content-Length", "9"), tooLate}, "unknown"},
		"redirect":                   {steps{respond(307, "", "Location", "/elsewhere")}, "unknown"},
	} {
		t.Run(name, func(t *testing.T) {
			client, node := script(t, test.steps...)
			id, err := client.Transfer(t.Context(), payment)
			equal(t, outcome(err), test.want)
			equal(t, len(node.received()), len(test.steps))
			equal(t, len(slices.Compact(node.received())), 1)
			if unknown, ok := errors.AsType[*UnknownError](err); ok {
				equal(t, unknown.IDs[0], id)
			}
		})
	}
}

func TestAReadIsNeverInDoubt(t *testing.T) {
	client, _ := script(t, drop, problem(404, ""))
	_, err := client.Balance(t.Context(), U128(1))
	equal(t, outcome(err), "not done 404")
}

func TestARefundIsRefusedThroughAProblemDocument(t *testing.T) {
	client, _ := script(t, drop, problem(422, `,"result":"exceeds_credits","new_id_required":true`))
	_, err := client.Refund(t.Context(), U128(1), CreateRefund{Amount: U128(1)})
	equal(t, outcome(err), "not done exceeds_credits true")
}

func TestARefusedConnectionHasNoEffect(t *testing.T) {
	client, node := script(t, drop)
	node.Close()
	_, failed := client.attemptTransfers(t.Context(), credentials{}, [][]byte{[]byte("{}")})
	equal(t, failed.inDoubt, false)
	equal(t, failed.permanent, false)
}

func TestTheClientStaysAtTheAddressThatWorks(t *testing.T) {
	_, failing := script(t, problem(503, ""))
	_, working := script(t, results("created"))
	client := Must(New(Options{Addresses: []string{failing.URL, working.URL}}))
	for range 2 {
		Must(client.Transfer(t.Context(), payment))
	}
	equal(t, len(failing.received()), 1)
}

func TestCancellationLeavesASentWriteInDoubt(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	release := make(chan struct{})
	defer close(release)
	client, _ := script(t, func(http.ResponseWriter, *http.Request) {
		cancel()
		<-release
	})
	_, err := client.Transfer(ctx, payment)
	equal(t, outcome(err), "unknown")
	equal(t, errors.Is(err, context.Canceled), true)
	_, err = client.Transfer(ctx, payment)
	equal(t, outcome(err), "not done")
}

func TestTheExactDelayOverridesTheHeader(t *testing.T) {
	response := &http.Response{StatusCode: 429, Header: http.Header{"Retry-After": {"1"}}}
	equal(t, classify(response, nil, false).retryAfter, time.Second)
	equal(t, classify(response, []byte(`{"outcome":"nothing_done","retry_after_ms":20}`), false).retryAfter, 20*time.Millisecond)
}

func TestARepeatedChainIsComparedByTheLedger(t *testing.T) {
	skipped := "linked_event_failed"
	repeated, found := results("exists", skipped, skipped), respond(200, `{"transfers":[{"id":"3"}]}`)
	linked := []TransferFlag{TransferFlagLinked}
	chain := []NewTransfer{{ID: U128(1), Flags: linked}, {ID: U128(2), Flags: linked}, {ID: U128(3)}}
	for want, steps := range map[[3]string][]http.HandlerFunc{
		{"done", "done", "done"}: {repeated, found, results("exists", skipped, "exists")},
		{"done", "not done exists_with_different_code false", "done"}: {
			repeated, found, results("exists_with_different_code", skipped, "exists"),
		},
		{"done", "unknown", "unknown"}: {repeated, respond(200, `{"transfers":[]}`)},
	} {
		client, node := script(t, steps...)
		got := Must(client.CreateTransfers(t.Context(), chain))
		equal(t, [3]string{outcome(got[0].Err), outcome(got[1].Err), outcome(got[2].Err)}, want)
		equal(t, len(node.received()), len(steps))
	}
}
