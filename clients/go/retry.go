package shanraq

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	backoffMin = 25 * time.Millisecond
	backoffMax = 2 * time.Second
	// A retry that starts later than this before the deadline would mostly turn "not done" into "unknown".
	retryTimeMin      = 100 * time.Millisecond
	requestTimeoutMax = 300 * time.Second
	// Each request in flight needs a connection of its own, so further calls wait for their turn.
	requestsMax = 64

	codeIdempotencyKeyReused = "API-0015"
	codeApprovalRequired     = "API-0060"
)

var validIdempotencyKey = regexp.MustCompile(`^[!-~]([ -~]{0,253}[!-~])?$`)

type request struct {
	method, path   string
	body           []byte
	credentials    credentials
	idempotencyKey string
	review         bool
	// once forbids a repeat after an attempt that may have taken effect.
	once bool
	// wait is how long the node may hold the request, in addition to the attempt's timeout.
	wait time.Duration
}

// failure describes an attempt that did not get a complete 2xx response.
type failure struct {
	err        error
	inDoubt    bool // The attempt may have taken effect.
	permanent  bool // A retry would fail in the same way.
	retryAfter time.Duration
	status     int // The HTTP status, or 0 without a response.
}

// retry repeats attempt until it succeeds, fails permanently, or runs out of time. For a read, ids is nil.
//
// Doubt is never cleared: after it, only the ledger's own refusal can end a write as not done.
func (c *Client) retry(ctx context.Context, ids []Uint128, attempt func() *failure) error {
	var cause error
	inDoubt, untrusted := false, 0
	for backoff := backoffMin; ctx.Err() == nil; backoff = min(2*backoff, backoffMax) {
		failed := attempt()
		if failed == nil {
			return nil
		}
		if refused, ok := failed.err.(*RefusedError); ok {
			if inDoubt && ids != nil && refused.Result.isProvisional() {
				return unknown(ids, errors.New(refused.Error()))
			}
			return &NotDoneError{ids, failed.err}
		}
		cause, inDoubt = failed.err, inDoubt || failed.inDoubt
		if _, ok := errors.AsType[*tls.CertificateVerificationError](cause); ok {
			untrusted++
		} else {
			untrusted = 0
		}
		if failed.permanent || untrusted >= len(c.addresses) {
			break
		}
		delay := failed.retryAfter + backoff/2 + rand.N(backoff/2)
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < delay+retryTimeMin {
			cause = withCause(context.DeadlineExceeded, cause)
			break
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
		}
	}
	cause = withCause(ctx.Err(), cause)
	if inDoubt && ids != nil {
		return unknown(ids, cause)
	}
	return &NotDoneError{ids, cause}
}

// withCause combines the reason to stop with the last failure. Either may be nil.
func withCause(stop, last error) error {
	switch {
	case stop == nil || errors.Is(last, stop):
		return last
	case last == nil:
		return stop
	}
	return fmt.Errorf("%w; the last attempt failed: %w", stop, last)
}

// call retries a request. complete tells an answer of the ledger from other JSON, such as that of a proxy.
func call[T any](ctx context.Context, c *Client, ids []Uint128, r request, complete func(T) bool) (reply T, err error) {
	if ids != nil && c.idempotencyKey != nil {
		if r.idempotencyKey = *c.idempotencyKey; !validIdempotencyKey.MatchString(r.idempotencyKey) {
			return reply, invalid(ids, "the idempotency key must be 1 to 255 ASCII characters without surrounding spaces")
		}
	}
	r.review = c.review && ids != nil
	err = c.retry(ctx, ids, func() (failed *failure) {
		// A long poll would keep its turn for too long.
		if r.wait == 0 {
			select {
			case c.turns <- struct{}{}:
				defer func() { <-c.turns }()
			case <-ctx.Done():
				return &failure{err: errors.New("too many concurrent calls were ahead of this one")}
			}
		}
		reply, failed = attempt(ctx, c, r, complete)
		if failed != nil && failed.inDoubt && r.once {
			failed.permanent = true
		}
		return failed
	})
	return reply, err
}

// read is a call with its own deadline.
func read[T any](ctx context.Context, c *Client, r request, complete func(T) bool) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, c.deadline)
	defer cancel()
	return call(ctx, c, nil, r, complete)
}

// attempt sends a request once. After a failure that a retry can fix, the client moves to the next address.
func attempt[T any](ctx context.Context, c *Client, r request, complete func(T) bool) (T, *failure) {
	var reply, none T
	failovers := c.failovers.Load()
	address := c.addresses[failovers%uint64(len(c.addresses))]
	body, failed := c.exchange(ctx, address, r)
	if failed == nil {
		if err := json.Unmarshal(body, &reply); err != nil {
			failed = &failure{err: fmt.Errorf("the response of %s is malformed: %w", address, err), inDoubt: true}
		} else if !complete(reply) {
			failed = &failure{err: fmt.Errorf("the response of %s is incomplete", address), inDoubt: true}
		} else {
			return reply, nil
		}
	}
	if !failed.permanent && ctx.Err() != context.Canceled {
		c.failovers.CompareAndSwap(failovers, failovers+1)
	}
	return none, failed
}

func (c *Client) exchange(ctx context.Context, address string, r request) ([]byte, *failure) {
	ctx, cancel := context.WithTimeout(ctx, c.attemptTimeout+r.wait)
	defer cancel()
	if failed := r.credentials.resolve(ctx, c.token); failed != nil {
		return nil, failed
	}

	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	ctx = httptrace.WithClientTrace(ctx, trace)
	outgoing, err := http.NewRequestWithContext(ctx, r.method, address+r.path, bytes.NewReader(r.body))
	if err != nil {
		return nil, &failure{err: err, permanent: true}
	}
	// The node gets a little less time, so that its own report of a timeout can still arrive.
	deadline, _ := ctx.Deadline()
	timeout := min(time.Until(deadline), requestTimeoutMax)
	timeout -= min(timeout/10, retryTimeMin)
	outgoing.Header.Set("Request-Timeout", fmt.Sprintf("%dms", max(timeout.Milliseconds(), 1)))
	// A proposal for a shared batch could later book transfers that were reported as not done.
	if !strings.HasPrefix(r.path, "/v1/webhooks") {
		// A review by itself covers only payments.
		changesAccount := r.path == "/v1/accounts" ||
			strings.HasSuffix(r.path, "/overdraft") || strings.HasSuffix(r.path, "/corrections")
		outgoing.Header.Set("Shanraq-Propose", strconv.FormatBool(r.review && changesAccount))
	}
	if r.review {
		outgoing.Header.Set("Shanraq-Review", "true")
	}
	if r.idempotencyKey != "" {
		// With the canonical spelling, net/http would repeat the request by itself, and hide a lost response.
		outgoing.Header["idempotency-key"] = []string{r.idempotencyKey}
	}
	if r.body != nil {
		outgoing.Header.Set("Content-Type", "application/json")
	}
	if token := r.credentials.token; token != "" {
		outgoing.Header.Set("Authorization", "Bearer "+token)
	}

	response, err := c.transport.RoundTrip(outgoing)
	if err != nil {
		return nil, &failure{err: fmt.Errorf("no response from %s: %w", address, err), inDoubt: connected.Load()}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, &failure{err: fmt.Errorf("the response of %s broke off: %w", address, err), inDoubt: true}
	}
	if response.StatusCode/100 != 2 {
		return nil, classify(response, body, r.review)
	}
	if response.StatusCode == http.StatusNoContent {
		return []byte("null"), nil
	}
	return body, nil
}

// classify interprets a response whose status is not 2xx.
func classify(response *http.Response, body []byte, review bool) *failure {
	status := response.StatusCode
	failed := &failure{
		err:    fmt.Errorf("HTTP %d without a problem document", status),
		status: status,
		// A proxy that finds a body too large has not forwarded all of it.
		inDoubt:   status != http.StatusRequestEntityTooLarge,
		permanent: status < 500 && status != http.StatusTooManyRequests && status != http.StatusRequestTimeout,
	}
	header := response.Header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(header, 10, 32); err == nil {
		failed.retryAfter = time.Duration(seconds) * time.Second
	} else if date, err := http.ParseTime(header); err == nil {
		failed.retryAfter = max(time.Until(date), 0)
	}

	var problem Problem
	if json.Unmarshal(body, &problem) != nil || problem.Outcome == "" {
		return failed
	}
	if problem.Code == codeIdempotencyKeyReused {
		problem.Result = "exists_with_different_request"
	}
	if problem.RetryAfterMs > 0 {
		failed.retryAfter = time.Duration(problem.RetryAfterMs) * time.Millisecond
	}
	failed.inDoubt = problem.Outcome != ProblemOutcomeNothingDone
	switch result := ResultCode(problem.Result); {
	case review && problem.Code == codeApprovalRequired && problem.Proposal != "":
		failed.err, failed.inDoubt = &WaitingError{problem.Proposal}, true
	case failed.inDoubt || !failed.permanent:
		failed.err = errors.New(problem.describe())
	case result != "":
		// Older nodes ask for a new id after a conflict, which would pay twice.
		failed.err = &RefusedError{result, result, problem.RefusedBy, problem.NewIDRequired && !result.isConflict()}
	default:
		failed.err = &InvalidError{problem}
	}
	return failed
}
