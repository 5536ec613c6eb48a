package shanraq

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	batchItemsMax = 8190
	batchBytesMax = 4 << 20
	// Each further token that waits allows one more sender, because its transfers cannot join the others.
	sendersForOneToken = 4
	sendersMax         = 64
)

// batcher combines the attempts of concurrent calls into one request. It never retries: each call has its own retry
// loop, and therefore its own deadline and doubt. A transfer waits only while all senders are busy.
//
// All transfers of a batch have the same credentials.
type batcher struct {
	send func(context.Context, credentials, [][]byte) ([]TransferResult, *failure)

	mutex   sync.Mutex
	queues  map[credentials][]*queuedTransfer
	turns   []credentials // The keys of queues, in the order in which they are served.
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
func (b *batcher) attempt(ctx context.Context, caller credentials, body []byte) (TransferResult, *failure) {
	transfer := &queuedTransfer{ctx: ctx, body: body, done: make(chan struct{})}
	b.mutex.Lock()
	if b.queues == nil {
		b.queues = map[credentials][]*queuedTransfer{}
	}
	if len(b.queues[caller]) == 0 {
		b.turns = append(b.turns, caller)
	}
	b.queues[caller] = append(b.queues[caller], transfer)
	if b.senders < min(sendersForOneToken+len(b.turns)-1, sendersMax) {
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
	for caller, batch := b.take(); len(batch) > 0; caller, batch = b.take() {
		b.sendBatch(caller, batch)
	}
}

// take removes the next batch from its queue. If there is none, the calling sender must end.
func (b *batcher) take() (credentials, []*queuedTransfer) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if len(b.turns) == 0 {
		b.senders--
		return credentials{}, nil
	}
	caller := b.turns[0]
	b.turns = b.turns[1:]
	queue := b.queues[caller]
	count, size := 0, 0
	for ; count < min(len(queue), batchItemsMax); count++ {
		if size += len(queue[count].body); size > batchBytesMax && count > 0 {
			break
		}
	}
	if count == len(queue) {
		delete(b.queues, caller)
	} else {
		b.queues[caller] = queue[count:]
		b.turns = append(b.turns, caller)
	}
	return caller, queue[:count:count]
}

func (b *batcher) sendBatch(caller credentials, batch []*queuedTransfer) {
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
	results, failed := b.send(ctx, caller, bodies)
	cancel()
	if failed != nil && !failed.inDoubt {
		b.mutex.Lock()
		for _, transfer := range batch {
			transfer.sent = false
		}
		b.mutex.Unlock()
		if size := partSize(failed, len(batch)); size < len(batch) {
			for part := range slices.Chunk(batch, size) {
				b.sendBatch(caller, part)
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
	case !ok || failed.isUnauthenticated():
		return count
	case invalid.Proposal != "":
		// Halving would leave a proposal behind at every level.
		return 1
	}
	return (count + 1) / 2
}

func (c *Client) attemptTransfers(ctx context.Context, caller credentials, bodies [][]byte) ([]TransferResult, *failure) {
	r, complete := createRequest("transfers", bodies)
	r.credentials = caller
	reply, failed := attempt(ctx, c, r, complete)
	return reply.Results, failed
}
