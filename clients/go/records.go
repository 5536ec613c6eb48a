package shanraq

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
)

// encode leaves <, > and & as they are, because the ledger returns metadata as it was sent.
func encode(value any) (json.RawMessage, error) {
	var buffer bytes.Buffer
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	// Metadata is the only raw JSON in a request.
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return nil, fmt.Errorf("the field Metadata is not valid JSON: %w", syntax)
	}
	return bytes.TrimSpace(buffer.Bytes()), err
}

// encodeList makes the object {name: items} from items that are already encoded.
func encodeList(name string, items [][]byte) []byte {
	return bytes.Join([][]byte{[]byte(`{"` + name + `":[`), bytes.Join(items, []byte(",")), []byte("]}")}, nil)
}

// UnmarshalJSON also keeps the JSON in Raw.
func (r *Balance) UnmarshalJSON(data []byte) error {
	type fields Balance
	r.Raw = bytes.Clone(data)
	return json.Unmarshal(data, (*fields)(r))
}

// UnmarshalJSON also keeps the JSON in Raw.
func (r *Event) UnmarshalJSON(data []byte) error {
	type fields Event
	r.Raw = bytes.Clone(data)
	return json.Unmarshal(data, (*fields)(r))
}

// UnmarshalJSON also keeps the JSON in Raw.
func (r *Problem) UnmarshalJSON(data []byte) error {
	type fields Problem
	r.Raw = bytes.Clone(data)
	return json.Unmarshal(data, (*fields)(r))
}

// UnmarshalJSON also keeps the JSON in Raw.
func (r *StoredAccount) UnmarshalJSON(data []byte) error {
	type fields StoredAccount
	r.Raw = bytes.Clone(data)
	return json.Unmarshal(data, (*fields)(r))
}

// UnmarshalJSON also keeps the JSON in Raw.
func (r *StoredTransfer) UnmarshalJSON(data []byte) error {
	type fields StoredTransfer
	r.Raw = bytes.Clone(data)
	return json.Unmarshal(data, (*fields)(r))
}
