// Package shanraq is a client for the Shanraq ledger.
//
// A call either succeeds, fails with a [NotDoneError], or fails with an [UnknownError]. The client retries with the
// same ids until the context ends or [Options.Deadline] passes, so no retry books a transfer twice.
package shanraq

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

// Options configure a [Client]. An empty field defaults to the environment variable that it names.
type Options struct {
	// Addresses are host:port pairs or http(s) URLs. SHANRAQ_ADDRESS separates them with commas. The default is
	// 127.0.0.1:7400.
	Addresses []string

	// Token returns the bearer token for an attempt. It gets the context of the call, may be called concurrently, and
	// should cache its tokens: only transfers with equal tokens share a request. Of Token, KeyFile and Key, the first
	// that is set is used. The environment is used only if none is set.
	Token func(context.Context) (string, error)
	// KeyFile contains an API key, and is read for every attempt (SHANRAQ_KEY_FILE).
	KeyFile string
	// Key is an API key (SHANRAQ_KEY).
	Key Secret

	// CAFile contains the PEM certificates to trust instead of the system's (SHANRAQ_CA_FILE).
	CAFile string
	// CertificateFile contains the client's PEM certificate (SHANRAQ_CERTIFICATE).
	CertificateFile string
	// CertificateKeyFile contains the private key of that certificate (SHANRAQ_CERTIFICATE_KEY).
	CertificateKeyFile string

	// Deadline limits a call with all its retries, or one page of an iterator. The default is 10 s.
	Deadline time.Duration
	// AttemptTimeout limits one request. The default is 3 s.
	AttemptTimeout time.Duration
}

// Secret is a string that is redacted when it is printed or logged.
type Secret string

// Format prints a placeholder.
func (Secret) Format(out fmt.State, _ rune) { io.WriteString(out, "[redacted]") }

// MarshalText returns a placeholder.
func (Secret) MarshalText() ([]byte, error) { return []byte("[redacted]"), nil }

// Client is safe for concurrent use. Share one, so that it can reuse connections and batch transfers.
type Client struct {
	addresses       []string
	failovers       *atomic.Uint64 // Selects the current address.
	token           func(context.Context) (string, error)
	tokenPerCaller  bool // False for a key, which is read once for a whole batch.
	transport       *http.Transport
	turns           chan struct{} // Has an element for each call in flight.
	deadline        time.Duration
	attemptTimeout  time.Duration
	placement       *placementCache
	batcher         *batcher
	idempotencyKey  *string
	review          bool
	prefersTransfer bool
}

// New checks the configuration. It does not connect.
func New(options Options) (*Client, error) {
	addresses, addressErr := options.urls()
	token, tokenErr := options.tokenSource()
	tlsConfig, tlsErr := options.tlsConfig()
	if err := errors.Join(addressErr, tokenErr, tlsErr); err != nil {
		return nil, fmt.Errorf("shanraq: %w", err)
	}
	if options.Deadline < 0 || options.AttemptTimeout < 0 {
		return nil, errors.New("shanraq: Deadline and AttemptTimeout must not be negative")
	}
	client := &Client{
		addresses:      addresses,
		failovers:      new(atomic.Uint64),
		token:          token,
		tokenPerCaller: options.Token != nil,
		// A bare transport uses no proxy and follows no redirects. Over HTTP/1.1, it repeats a POST only if none of
		// it was sent, so every attempt that can take effect is visible to the retry loop.
		transport: &http.Transport{
			TLSClientConfig:     tlsConfig,
			TLSHandshakeTimeout: 10 * time.Second,
			MaxIdleConnsPerHost: requestsMax,
			IdleConnTimeout:     30 * time.Second,
		},
		turns:          make(chan struct{}, requestsMax),
		deadline:       cmp.Or(options.Deadline, 10*time.Second),
		attemptTimeout: cmp.Or(options.AttemptTimeout, 3*time.Second),
		placement:      &placementCache{lock: make(chan struct{}, 1)},
	}
	client.batcher = &batcher{send: client.attemptTransfers, shards: client.knownShards}
	return client, nil
}

// WithIdempotencyKey returns a client for one write, which the key identifies permanently. It shares c's connections.
//
// That client makes no ids for the write. The node derives the missing ones from the key.
func (c *Client) WithIdempotencyKey(key string) *Client {
	keyed := *c
	keyed.idempotencyKey = &key
	return &keyed
}

// WithReview returns a client whose payments wait after a sanctions hit, with an error that wraps a [WaitingError].
// It shares c's connections, but each call is a request of its own.
func (c *Client) WithReview() *Client {
	reviewed := *c
	reviewed.review = true
	return &reviewed
}

// WithPreferTransfer returns a client whose follow-ups of a transfer, such as [Client.Refund], select the transfer if a
// capture, void, adjustment or refund has the same id. It shares c's connections.
func (c *Client) WithPreferTransfer() *Client {
	preferring := *c
	preferring.prefersTransfer = true
	return &preferring
}

// Close closes the idle connections. Calls in progress continue.
func (c *Client) Close() { c.transport.CloseIdleConnections() }

func (o Options) urls() ([]string, error) {
	addresses := o.Addresses
	if len(addresses) == 0 {
		addresses = strings.Split(cmp.Or(os.Getenv("SHANRAQ_ADDRESS"), "127.0.0.1:7400"), ",")
	}
	var urls []string
	for i, address := range addresses {
		if address = strings.TrimSpace(address); !strings.Contains(address, "://") {
			address = "http://" + address
		}
		parsed, err := url.Parse(address)
		if err != nil || parsed.Scheme != "http" && parsed.Scheme != "https" || parsed.Hostname() == "" ||
			strings.ContainsAny(address, "@?#") {
			// The address is not quoted, because it may contain a password.
			return nil, fmt.Errorf("address %d must be host:port, or an http(s) URL without credentials or a query", i+1)
		}
		urls = append(urls, strings.TrimRight(address, "/"))
	}
	return urls, nil
}

func (o Options) tokenSource() (func(context.Context) (string, error), error) {
	if o.Token != nil {
		return o.Token, nil
	}
	if o.KeyFile == "" && o.Key == "" {
		o.KeyFile, o.Key = os.Getenv("SHANRAQ_KEY_FILE"), Secret(os.Getenv("SHANRAQ_KEY"))
	}
	source := func(context.Context) (string, error) {
		key := string(o.Key)
		if o.KeyFile != "" {
			content, err := os.ReadFile(o.KeyFile)
			if err != nil {
				return "", fmt.Errorf("cannot read the key file: %w", err)
			}
			key = string(content)
		}
		key = strings.TrimSpace(strings.TrimPrefix(key, "\ufeff"))
		if key == "" && o.KeyFile != "" {
			return "", fmt.Errorf("the key file %s is empty", o.KeyFile)
		}
		if strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r > '~' }) {
			return "", errors.New("the API key must consist of visible ASCII characters")
		}
		return key, nil
	}
	_, err := source(context.Background())
	return source, err
}

func (o Options) tlsConfig() (*tls.Config, error) {
	config := &tls.Config{}
	if file := cmp.Or(o.CAFile, os.Getenv("SHANRAQ_CA_FILE")); file != "" {
		pem, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("cannot read the CA file: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("the CA file %s contains no PEM certificate", file)
		}
	}
	certificate := cmp.Or(o.CertificateFile, os.Getenv("SHANRAQ_CERTIFICATE"))
	key := cmp.Or(o.CertificateKeyFile, os.Getenv("SHANRAQ_CERTIFICATE_KEY"))
	if (certificate == "") != (key == "") {
		return nil, errors.New("a client certificate and its key must be set together")
	}
	if certificate != "" {
		pair, err := tls.LoadX509KeyPair(certificate, key)
		if err != nil {
			return nil, fmt.Errorf("cannot load the client certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}
