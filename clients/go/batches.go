package shanraq

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
)

// Result is the outcome of one account or transfer in a batch.
type Result struct {
	ID Uint128
	// Err is nil if the record was created or already existed. Otherwise it is a [NotDoneError] or an [UnknownError].
	Err error
}

// CreateAccounts creates up to 8,190 accounts in one request. It reports like [Client.CreateTransfers].
func (c *Client) CreateAccounts(ctx context.Context, accounts []NewAccount) ([]Result, error) {
	ctx, cancel := context.WithTimeout(ctx, c.deadline)
	defer cancel()
	b := batch{kind: "accounts"}
	for _, account := range accounts {
		sibling, inChain := b.openChain()
		var err error
		if account.ID.IsZero() && !inChain && c.idempotencyKey == nil {
			if account.ID, err = c.NewID(ctx); err != nil {
				return nil, err
			}
		}
		body, err := c.prepare(ctx, &account, &account.ID, sibling)
		if err != nil {
			return nil, err
		}
		b.add(account.ID, body, slices.Contains(account.Flags, AccountFlagLinked))
		b.needsDistinctIDs = b.needsDistinctIDs || account.isOpening()
	}
	return c.create(ctx, b)
}

// isOpening reports whether the account has parts, or relies on the node's defaults.
func (a NewAccount) isOpening() bool {
	return a.Code == 0 || cmp.Or(a.Currency, string(a.Kind), a.Name, a.AccountNumber) != "" || len(a.Aliases) > 0 ||
		!cmp.Or(a.Customer, a.OverdraftLimit).IsZero()
}

// CreateTransfers books up to 8,190 transfers in one request, and returns one result for each, in order.
// The error is about the request as a whole, so check the results too: the ledger decides each transfer separately.
//
// If a transfer posts a hold with an Amount of 0, nothing is sent, and the error wraps an [InvalidError].
func (c *Client) CreateTransfers(ctx context.Context, transfers []NewTransfer) ([]Result, error) {
	if err := checkPosts(transfers...); err != nil {
		return nil, err
	}
	return c.createTransfers(ctx, transfers)
}

func (c *Client) createTransfers(ctx context.Context, transfers []NewTransfer) ([]Result, error) {
	ctx, cancel := context.WithTimeout(ctx, c.deadline)
	defer cancel()
	b := batch{kind: "transfers"}
	for _, transfer := range transfers {
		sibling, inChain := b.openChain()
		if !inChain {
			sibling = transfer.sibling()
		}
		body, err := c.prepare(ctx, &transfer, &transfer.ID, sibling)
		if err != nil {
			return nil, err
		}
		b.add(transfer.ID, body, slices.Contains(transfer.Flags, TransferFlagLinked))
	}
	return c.create(ctx, b)
}

// only unpacks the outcome of a batch of one.
func only(results []Result, err error) (Uint128, error) {
	if len(results) == 0 {
		return Uint128{}, err
	}
	return results[0].ID, results[0].Err
}

// batch holds encoded accounts or transfers. The results of accounts are a subset of those of transfers.
type batch struct {
	kind   string
	ids    []Uint128
	bodies [][]byte
	linked []bool
	// A node refuses a request with an opening if it has an id twice.
	needsDistinctIDs bool
}

func (b *batch) add(id Uint128, body []byte, linked bool) {
	b.ids, b.bodies, b.linked = append(b.ids, id), append(b.bodies, body), append(b.linked, linked)
}

// openChain returns the id of the last record, if the next one will be linked to it.
func (b *batch) openChain() (Uint128, bool) {
	if last := len(b.ids) - 1; last >= 0 && b.linked[last] {
		return b.ids[last], true
	}
	return Uint128{}, false
}

func createRequest(kind string, bodies [][]byte) (request, func(TransferResults) bool) {
	complete := func(reply TransferResults) bool {
		return len(reply.Results) == len(bodies) &&
			!slices.ContainsFunc(reply.Results, func(result TransferResult) bool { return result.Result == "" })
	}
	return request{method: http.MethodPost, path: "/v1/" + kind, body: encodeList(kind, bodies)}, complete
}

func (c *Client) create(ctx context.Context, b batch) ([]Result, error) {
	if len(b.ids) == 0 {
		return nil, nil
	}
	r, complete := createRequest(b.kind, b.bodies)
	reply, err := call(ctx, c, b.ids, r, complete)
	results := make([]Result, len(b.ids))
	for i, id := range b.ids {
		if results[i] = (Result{id, err}); err == nil {
			b.ids[i] = cmp.Or(id, reply.Results[i].ID) // Derived from the idempotency key.
			results[i] = Result{b.ids[i], reply.Results[i].err(b.ids[i])}
		}
	}
	if err == nil {
		c.resolveChains(ctx, b, b.unexamined(reply.Results), results)
	}
	return results, err
}

// chainMember holds the positions in a batch of a linked record and of the last record of its chain.
type chainMember struct{ index, last int }

// unexamined finds the records that the ledger skipped because the first record of their chain exists.
func (b *batch) unexamined(results []TransferResult) (members []chainMember) {
	first := 0
	for last, linked := range b.linked {
		if linked {
			continue
		}
		for i := first + 1; i <= last && results[first].Result == ResultCodeExists; i++ {
			if results[i].Result == ResultCodeLinkedEventFailed {
				members = append(members, chainMember{i, last})
			}
		}
		first = last + 1
	}
	return members
}

// resolveChains finds out whether unexamined records were applied by an earlier request.
func (c *Client) resolveChains(ctx context.Context, b batch, members []chainMember, results []Result) {
	for _, part := range b.comparisons(members) {
		compared, err := c.compare(ctx, b, part)
		for _, member := range part {
			id := b.ids[member.index]
			if result, ok := compared[member.index]; ok {
				results[member.index].Err = result.err(id)
			} else {
				results[member.index].Err = unknown([]Uint128{id}, err)
			}
		}
	}
}

// comparisons divides members among requests. Each member is sent with the last record of its chain, so a request that
// needs distinct ids takes only one member of a chain.
func (b *batch) comparisons(members []chainMember) (parts [][]chainMember) {
	rounds := [][]chainMember{members}
	if b.needsDistinctIDs {
		rounds = nil
		for _, member := range members {
			distance := member.last - member.index
			for len(rounds) <= distance {
				rounds = append(rounds, nil)
			}
			rounds[distance] = append(rounds[distance], member)
		}
	}
	for _, round := range rounds {
		// Two records for each member, with the largest metadata, stay below the default limit of a request.
		parts = slices.AppendSeq(parts, slices.Chunk(round, 500))
	}
	return parts
}

// compare lets the ledger compare records with the stored ones, which needs its rules for inherited fields and
// balancing amounts. Each record is sent again at the head of a chain that ends in a record that is known to exist,
// so nothing can be booked. The error explains the positions that are missing from the map.
func (c *Client) compare(ctx context.Context, b batch, members []chainMember) (map[int]TransferResult, error) {
	var ids []Uint128
	for _, member := range members {
		ids = append(ids, b.ids[member.last])
	}
	stored, err := c.lookup(ctx, b.kind, slices.Compact(ids))
	if err != nil {
		return nil, err
	}
	// A policy can hide a record from its writer, so a record that is not found may still exist.
	notFound := errors.New("the first record of the linked chain exists, but the last one is absent or not readable")
	var bodies [][]byte
	positions := map[int]int{}
	for _, member := range members {
		if stored[b.ids[member.last]] {
			positions[member.index] = len(bodies)
			if bodies = append(bodies, b.bodies[member.index]); member.index != member.last {
				bodies = append(bodies, b.bodies[member.last])
			}
		}
	}
	if len(bodies) == 0 {
		return nil, notFound
	}
	r, complete := createRequest(b.kind, bodies)
	reply, err := call(ctx, c, nil, r, complete)
	if err != nil {
		return nil, err
	}
	compared := map[int]TransferResult{}
	for index, position := range positions {
		compared[index] = reply.Results[position]
	}
	return compared, notFound
}

// lookup returns the set of the ids that exist.
func (c *Client) lookup(ctx context.Context, kind string, ids []Uint128) (map[Uint128]bool, error) {
	type found struct{ Accounts, Transfers []struct{ ID Uint128 } }
	body := Must(encode(map[string][]Uint128{"ids": ids}))
	r := request{method: http.MethodPost, path: "/v1/" + kind + "/lookup", body: body}
	reply, err := call(ctx, c, nil, r, func(reply found) bool { return reply.Accounts != nil || reply.Transfers != nil })
	stored := map[Uint128]bool{}
	for _, record := range slices.Concat(reply.Accounts, reply.Transfers) {
		stored[record.ID] = true
	}
	return stored, err
}
