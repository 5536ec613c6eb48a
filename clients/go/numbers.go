package shanraq

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"strconv"
)

// Uint128 is an id, or an amount in the ledger's minor unit. It can be compared with == and used as a map key.
type Uint128 struct{ Hi, Lo uint64 }

// U128 widens a 64-bit number.
func U128(n uint64) Uint128 { return Uint128{Lo: n} }

// FromBytes reads a big-endian number, such as a UUID.
func FromBytes(b [16]byte) Uint128 {
	return Uint128{binary.BigEndian.Uint64(b[:8]), binary.BigEndian.Uint64(b[8:])}
}

// FromBig fails if n is negative or needs more than 128 bits.
func FromBig(n *big.Int) (Uint128, error) {
	if n.Sign() < 0 || n.BitLen() > 128 {
		return Uint128{}, fmt.Errorf("%s is not between 0 and 2^128 - 1", n)
	}
	return FromBytes([16]byte(n.FillBytes(make([]byte, 16)))), nil
}

// ParseUint128 reads a decimal integer.
func ParseUint128(text string) (Uint128, error) {
	var n Int
	if err := n.UnmarshalText([]byte(text)); err != nil {
		return Uint128{}, err
	}
	return FromBig(n.Int)
}

// Big returns the number in a form that supports arithmetic.
func (n Uint128) Big() *big.Int {
	return new(big.Int).SetBytes(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, n.Hi), n.Lo))
}

// Compare orders numbers like [cmp.Compare].
func (n Uint128) Compare(other Uint128) int {
	return cmp.Or(cmp.Compare(n.Hi, other.Hi), cmp.Compare(n.Lo, other.Lo))
}

// IsZero reports whether n is 0, which as an id means that there is none.
func (n Uint128) IsZero() bool { return n == Uint128{} }

func (n Uint128) String() string { return n.Big().String() }

// MarshalText makes the number a decimal string in JSON.
func (n Uint128) MarshalText() ([]byte, error) { return []byte(n.String()), nil }

// UnmarshalText is [ParseUint128].
func (n *Uint128) UnmarshalText(text []byte) (err error) {
	*n, err = ParseUint128(string(text))
	return err
}

var maxUint128 = Uint128{math.MaxUint64, math.MaxUint64}

// FullAmount is 2^128 - 1. As the Amount of a transfer that posts a hold, it posts the whole hold.
var FullAmount = maxUint128

// Uint64 is a timestamp in nanoseconds since 1970, or user data.
type Uint64 uint64

// MarshalText makes the number a decimal string in JSON.
func (n Uint64) MarshalText() ([]byte, error) { return strconv.AppendUint(nil, uint64(n), 10), nil }

// UnmarshalText reads a decimal integer.
func (n *Uint64) UnmarshalText(text []byte) error {
	value, err := strconv.ParseUint(string(text), 10, 64)
	*n = Uint64(value)
	return err
}

// Int is a balance, which can be negative. It has all methods of [big.Int].
type Int struct{ *big.Int }

// MarshalJSON makes the number a decimal string.
func (n Int) MarshalJSON() ([]byte, error) {
	if n.Int == nil {
		return []byte("null"), nil
	}
	return strconv.AppendQuote(nil, n.String()), nil
}

// UnmarshalJSON reads a string with a decimal integer.
func (n *Int) UnmarshalJSON(data []byte) error {
	if string(data) == "null" {
		return nil
	}
	text, err := strconv.Unquote(string(data))
	if err != nil {
		return fmt.Errorf("%s is not a string", data)
	}
	return n.UnmarshalText([]byte(text))
}

// UnmarshalText reads a decimal integer.
func (n *Int) UnmarshalText(text []byte) error {
	value, ok := new(big.Int).SetString(string(text), 10)
	if !ok {
		return fmt.Errorf("%q is not a decimal integer", text)
	}
	n.Int = value
	return nil
}
