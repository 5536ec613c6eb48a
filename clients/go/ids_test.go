package shanraq

import (
	"math"
	"testing"
	"time"
)

func TestIDsIncreaseWhateverTheClockDoes(t *testing.T) {
	for _, prefix := range []uint64{0, 0x80_0000_0001} {
		var sequence idSequence
		var last Uint128
		for _, ms := range []int64{0, 0, 1, 1, -5000, 1, 2, 1 << 30} {
			id := sequence.next(time.UnixMilli(1_800_000_000_000+ms), prefix)
			equal(t, id.Compare(last), 1)
			equal(t, id.Hi>>63 == 0 && prefix == 0 || id.Hi>>24 == prefix, true)
			last = id
		}
	}
}

func TestTheCounterCarriesIntoTheTime(t *testing.T) {
	sequence := idSequence{last: Uint128{7, math.MaxUint64}}
	equal(t, sequence.next(time.UnixMilli(0), 1), Uint128{1<<24 | 8, 0})
}

func TestIDsFollowThePlacement(t *testing.T) {
	const prefix = 0x80_0000_00ab
	client, _ := script(t, respond(200, `{"shards":[{"weight":0},{"weight":3,"prefix":"80000000ab"}]}`))
	id := Must(client.NewID(t.Context()))
	equal(t, id.Hi>>24, prefix)
	equal(t, Must(client.NewIDBeside(t.Context(), id)).Hi>>24, prefix)
	for _, onShardZero := range []Uint128{U128(1), maxUint128} {
		equal(t, Must(client.NewIDBeside(t.Context(), onShardZero)).Hi>>63, 0)
	}
}

func TestAnOldPlacementOutlastsAnOutage(t *testing.T) {
	client, _ := script(t, respond(200, `{"shards":[{"weight":1,"prefix":"80000000ab"}]}`), problem(503, ""))
	first := Must(client.NewID(t.Context()))
	client.placement.expires = time.Time{}
	equal(t, Must(client.NewID(t.Context())).Hi>>24, first.Hi>>24)
}
