package shanraq

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	batchItemsMax      = 8190
	batchBytesMax      = 4 << 20
	batchesInFlightMax = 4
)

// batcher combines the attempts of concurrent calls into one request. It never retries: each call has its own retry
// loop, and therefore its own deadline and doubt. A transfer waits only while all senders are busy.
type batcher struct {
	send func(context.Context, [][]byte) ([]TransferResult, *failure)

	mutex   sync.Mutex
	queue   []*queuedTransfer
	senders int
}

type queuedTransfer struct {
	ctx  context.Context
	body []byte
	sent bool // Guarded by the batcher's mutex.

	done   chan struct{} // Closed once result or failed is set.
	result TransferResult
	failed *failure
}

// attempt sends one transfer once. ctx must have a deadline.
func (b *batcher) attempt(ctx context.Context, body []byte) (TransferResult, *failure) {
	transfer := &queuedTransfer{ctx: ctx, body: body, done: make(chan struct{})}
	b.mutex.Lock()
	b.queue = append(b.queue, transfer)
	if b.senders < batchesInFlightMax {
		b.senders++
		go b.drain()
	}
	b.mutex.Unlock()

	select {
	case <-transfer.done:
		return transfer.result, transfer.failed
	case <-ctx.Done():
		// sendBatch checks the context under the same lock, so a transfer that is unsent now stays unsent.
		b.mutex.Lock()
		defer b.mutex.Unlock()
		return TransferResult{}, &failure{err: ctx.Err(), inDoubt: transfer.sent}
	}
}

func (b *batcher) drain() {
	for batch := b.take(); len(batch) > 0; batch = b.take() {
		b.sendBatch(batch)
	}
}

// take removes the next batch from the queue. If there is none, the calling sender must end.
func (b *batcher) take() []*queuedTransfer {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	count, size := 0, 0
	for ; count < min(len(b.queue), batchItemsMax); count++ {
		if size += len(b.queue[count].body); size > batchBytesMax && count > 0 {
			break
		}
	}
	if count == 0 {
		b.senders--
	}
	batch := slices.Clone(b.queue[:count])
	b.queue = slices.Delete(b.queue, 0, count)
	return batch
}

func (b *batcher) sendBatch(batch []*queuedTransfer) {
	var bodies [][]byte
	var latest time.Time
	b.mutex.Lock()
	batch = slices.DeleteFunc(batch, func(transfer *queuedTransfer) bool { return transfer.ctx.Err() != nil })
	for _, transfer := range batch {
		transfer.sent = true
		bodies = append(bodies, transfer.body)
		if deadline, _ := transfer.ctx.Deadline(); deadline.After(latest) {
			latest = deadline
		}
	}
	b.mutex.Unlock()
	if len(batch) == 0 {
		return
	}

	ctx, cancel := context.WithDeadline(context.Background(), latest)
	results, failed := b.send(ctx, bodies)
	cancel()
	if failed != nil && !failed.inDoubt {
		b.mutex.Lock()
		for _, transfer := range batch {
			transfer.sent = false
		}
		b.mutex.Unlock()
		if size := partSize(failed, len(batch)); size < len(batch) {
			for part := range slices.Chunk(batch, size) {
				b.sendBatch(part)
			}
			return
		}
	}
	for i, transfer := range batch {
		if transfer.failed = failed; failed == nil {
			transfer.result = results[i]
		}
		close(transfer.done)
	}
}

// partSize says how to split a rejected batch, so that only the transfer that caused the rejection fails.
func partSize(failed *failure, count int) int {
	invalid, ok := failed.err.(*InvalidError)
	switch {
	case !ok || invalid.Status == http.StatusUnauthorized:
		return count
	case invalid.Proposal != "":
		// Halving would leave a proposal behind at every level.
		return 1
	}
	return (count + 1) / 2
}

func (c *Client) attemptTransfers(ctx context.Context, bodies [][]byte) ([]TransferResult, *failure) {
	r, complete := createRequest("transfers", bodies)
	reply, failed := attempt(ctx, c, r, complete)
	return reply.Results, failed
}
