package shanraq

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

const webhookToleranceSeconds = 5 * 60

// WebhookError reports a delivery that must not be trusted.
type WebhookError struct{ Reason string }

func (e *WebhookError) Error() string { return "shanraq: invalid webhook: " + e.Reason }

// VerifyWebhook checks a delivery according to Standard Webhooks and returns its events, or a [WebhookError].
// body must be the bytes that were received. During a rotation, pass both secrets.
func VerifyWebhook(headers http.Header, body []byte, secrets ...string) ([]Event, error) {
	if err := verifySignature(headers, body, secrets, time.Now()); err != nil {
		return nil, err
	}
	var event Event
	if json.Unmarshal(body, &event) != nil || event.Type == "" {
		return nil, &WebhookError{"the body is not an event"}
	}
	if event.Type != "events.batch" {
		return []Event{event}, nil
	}
	var batch struct{ Data struct{ Events []Event } }
	if json.Unmarshal(body, &batch) != nil || batch.Data.Events == nil {
		return nil, &WebhookError{"the body is not a batch of events"}
	}
	return batch.Data.Events, nil
}

func verifySignature(headers http.Header, body []byte, secrets []string, now time.Time) error {
	// Get would miss the names in a map that net/http did not build.
	lowercase := map[string]string{}
	for name, values := range headers {
		lowercase[strings.ToLower(name)] = strings.Join(values, " ")
	}
	id, timestamp := lowercase["webhook-id"], lowercase["webhook-timestamp"]
	signatures := strings.Fields(lowercase["webhook-signature"])
	seconds, err := strconv.ParseInt(timestamp, 10, 64)
	if id == "" || err != nil || len(signatures) == 0 {
		return &WebhookError{"webhook-id, webhook-timestamp or webhook-signature is missing or malformed"}
	}
	if seconds < now.Unix()-webhookToleranceSeconds || seconds > now.Unix()+webhookToleranceSeconds {
		return &WebhookError{"the timestamp is more than 5 minutes from this machine's time"}
	}
	for _, secret := range secrets {
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, "whsec_"))
		if err != nil || len(key) == 0 {
			return &WebhookError{"a secret is not of the form whsec_BASE64"}
		}
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(id + "." + timestamp + "."))
		mac.Write(body)
		expected := []byte("v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil)))
		if slices.ContainsFunc(signatures, func(signature string) bool { return hmac.Equal([]byte(signature), expected) }) {
			return nil
		}
	}
	return &WebhookError{"no signature matches a secret"}
}
