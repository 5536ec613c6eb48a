package shanraq

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"
)

func TestEventsContinueAfterAnOutageUntilAPermanentError(t *testing.T) {
	client, node := script(t,
		respond(200, `{"events":[],"cursor":"a"}`), problem(503, ""), respond(502, ""),
		respond(200, `{"events":[{"id":"1","type":"novel"}],"cursor":"b"}`), problem(401, ""))
	var seen []string
	for event, err := range client.Events(t.Context(), QueryEvents{Cursor: CursorNow}) {
		seen = append(seen, fmt.Sprint(event.Type, ":", outcome(err)))
	}
	equal(t, fmt.Sprint(seen), "[novel:done :not done 401]")
	equal(t, node.received()[0], "/v1/events?cursor=now&limit=1000&wait=0")
	equal(t, node.received()[3], "/v1/events?cursor=a&limit=1000&wait=20")
	equal(t, node.received()[4], "/v1/events?cursor=b&limit=1000&wait=20")
}

func signed(key, body string, at time.Time) http.Header {
	mac := hmac.New(sha256.New, []byte(key))
	fmt.Fprintf(mac, "msg.%d.%s", at.Unix(), body)
	return http.Header{
		"webhook-id":        {"msg"},
		"WEBHOOK-TIMESTAMP": {fmt.Sprint(at.Unix())},
		"Webhook-Signature": {"v1a,other v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))},
	}
}

func TestWebhooksNeedAFreshSignatureOfTheirBody(t *testing.T) {
	const event = `{"id":"1","type":"webhook.test"}`
	const batch = `{"type":"events.batch","data":{"events":[` + event + "," + event + `]}}`
	now := time.Now()
	for name, test := range map[string]struct {
		headers http.Header
		body    string
		events  int
	}{
		"one event":    {signed("key", event, now), event, 1},
		"batch":        {signed("key", batch, now), batch, 2},
		"other key":    {signed("other", event, now), event, 0},
		"changed body": {signed("key", event, now), event + " ", 0},
		"old":          {signed("key", event, now.Add(-time.Hour)), event, 0},
		"future":       {signed("key", event, now.Add(time.Hour)), event, 0},
		"not an event": {signed("key", "[]", now), "[]", 0},
		"no headers":   {nil, event, 0},
	} {
		t.Run(name, func(t *testing.T) {
			events, err := VerifyWebhook(test.headers, []byte(test.body), "whsec_b2xk", "whsec_a2V5")
			_, rejected := errors.AsType[*WebhookError](err)
			equal(t, len(events), test.events)
			equal(t, rejected, test.events == 0)
		})
	}
}

func TestAnEmptySecretVerifiesNothing(t *testing.T) {
	body := `{"id":"1","type":"webhook.test"}`
	_, err := VerifyWebhook(signed("", body, time.Now()), []byte(body), "")
	equal(t, err != nil, true)
}
