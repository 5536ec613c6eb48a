package shanraq

import (
	"context"
	"net/http"
)

// CreateWebhook registers an endpoint, and returns it with its Secret. After an [UnknownError], check ListWebhooks.
func (c *Client) CreateWebhook(ctx context.Context, webhook CreateWebhook) (StoredWebhook, error) {
	return c.changeWebhook(ctx, Request{Path: "/v1/webhooks", Body: webhook})
}

// ListWebhooks returns your webhooks, or everybody's for an operator or auditor.
func (c *Client) ListWebhooks(ctx context.Context) ([]StoredWebhook, error) {
	r := request{method: http.MethodGet, path: "/v1/webhooks"}
	list, err := read(ctx, c, r, func(list WebhookList) bool { return list.Webhooks != nil })
	return list.Webhooks, err
}

// GetWebhook returns a webhook with its recent deliveries.
func (c *Client) GetWebhook(ctx context.Context, id Uint128) (StoredWebhook, error) {
	return read(ctx, c, request{method: http.MethodGet, path: webhookPath(id)}, StoredWebhook.isComplete)
}

// TestWebhook sends a test event, and returns how the endpoint answered.
func (c *Client) TestWebhook(ctx context.Context, id Uint128) (WebhookAttempt, error) {
	r := Request{Method: http.MethodPost, Path: webhookPath(id) + "/test"}
	return send(ctx, c, writeWithoutIDs, r, func(sent WebhookAttempt) bool { return sent.MessageID != "" })
}

// UpdateWebhook changes the fields that are set. Types that are empty but not nil select the default types.
func (c *Client) UpdateWebhook(ctx context.Context, id Uint128, changes UpdateWebhook) (StoredWebhook, error) {
	return c.changeWebhook(ctx, Request{Path: webhookPath(id) + "/update", Body: changes, Idempotent: true})
}

// ReplayWebhook continues the delivery from another position.
func (c *Client) ReplayWebhook(ctx context.Context, id Uint128, start ReplayWebhook) (StoredWebhook, error) {
	return c.changeWebhook(ctx, Request{Path: webhookPath(id) + "/replay", Body: start})
}

// RotateWebhookSecret returns the webhook with a new Secret.
func (c *Client) RotateWebhookSecret(ctx context.Context, id Uint128, rotation RotateWebhookSecret) (StoredWebhook, error) {
	return c.changeWebhook(ctx, Request{Path: webhookPath(id) + "/rotate", Body: rotation})
}

// RemoveWebhook ends the delivery permanently.
func (c *Client) RemoveWebhook(ctx context.Context, id Uint128) (StoredWebhook, error) {
	return c.changeWebhook(ctx, Request{Path: webhookPath(id) + "/remove", Idempotent: true})
}

func (c *Client) changeWebhook(ctx context.Context, r Request) (StoredWebhook, error) {
	r.Method = http.MethodPost
	return send(ctx, c, writeWithoutIDs, r, StoredWebhook.isComplete)
}

func webhookPath(id Uint128) string { return "/v1/webhooks/" + id.String() }

func (w StoredWebhook) isComplete() bool { return w.State != "" }
