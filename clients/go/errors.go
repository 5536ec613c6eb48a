package shanraq

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// NotDoneError reports a call that had no effect. It wraps a [RefusedError], an [InvalidError], or the failure that
// lasted until the deadline.
type NotDoneError struct {
	// IDs are those of the write, in order, including the ones that the library made.
	IDs []Uint128
	Err error
}

func (e *NotDoneError) Error() string { return "shanraq: not done: " + e.Err.Error() }
func (e *NotDoneError) Unwrap() error { return e.Err }

// UnknownError reports a write that may have taken effect. Repeat the call with the same ids to find out.
// It never wraps a [NotDoneError], [RefusedError] or [InvalidError].
type UnknownError struct {
	// IDs are those of the write, in order, including the ones that the library made.
	IDs []Uint128
	Err error
}

func (e *UnknownError) Error() string {
	if len(e.IDs) == 0 {
		return "shanraq: the outcome is unknown: " + e.Err.Error()
	}
	return "shanraq: the outcome is unknown, so retry with the same ids: " + e.Err.Error()
}
func (e *UnknownError) Unwrap() error { return e.Err }

// WaitingError reports a write that waits for review, and that the node may book later. Never send it under other ids.
// An [UnknownError] wraps it.
type WaitingError struct {
	// Proposal is the number of the proposal that holds the request.
	Proposal string
}

func (e *WaitingError) Error() string {
	return "the request waits for review as proposal " + e.Proposal + "; never send it under other ids"
}

// RefusedError is the ledger's decision against an account, transfer or transaction.
type RefusedError struct {
	// Result is the ledger's answer to the last attempt.
	Result ResultCode
	// Reason is the original failure if Result is id_already_failed, and otherwise equals Result. Match on this
	// field, because it does not depend on whether the request was retried.
	Reason ResultCode
	// RefusedBy names the control that refused the transfer, if one did.
	RefusedBy string
	// NewIDRequired reports that the id is used up, so that another attempt needs a new one.
	NewIDRequired bool
}

func (e *RefusedError) Error() string {
	message := "the ledger refused the request: " + string(e.Reason)
	if e.IsConflict() {
		message += "; a different request has used this id or key, so look up what it did"
	}
	return message
}

// IsConflict reports that something different is already booked under the id. Look it up before you pay again.
func (e *RefusedError) IsConflict() bool { return e.Result.isConflict() }

func (c ResultCode) isConflict() bool { return strings.HasPrefix(string(c), "exists_with_different_") }

// isProvisional reports that a refusal leaves the id free although its cause can pass, so that a delayed attempt can
// still succeed.
func (c ResultCode) isProvisional() bool {
	return c == "transfer_not_refundable" || c == ResultCodeExceedsPendingTransferAmount ||
		strings.HasPrefix(string(c), "overflows_")
}

// InvalidError reports a request that a retry cannot fix: it is malformed, is not permitted, or names no record.
// Status is 0 if the library rejected the request without sending it.
type InvalidError struct{ Problem }

func (e *InvalidError) Error() string {
	if e.Status == 0 {
		return e.Detail
	}
	return e.describe()
}

func (p *Problem) describe() string {
	return fmt.Sprintf("HTTP %d, %s: %s", p.Status, p.Code, p.Detail)
}

// Must returns value, and panics if err is not nil. It is meant for scripts and examples.
func Must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

var resultsThatUseUpID = []ResultCode{
	ResultCodeIDAlreadyFailed, ResultCodeExceedsCredits, ResultCodeExceedsDebits,
	ResultCodeDebitAccountNotFound, ResultCodeCreditAccountNotFound, ResultCodePendingTransferNotFound,
	ResultCodeDebitAccountAlreadyClosed, ResultCodeCreditAccountAlreadyClosed,
}

// err returns nil if the ledger accepted the record, in this request or an earlier one.
func (r TransferResult) err(id Uint128) error {
	switch r.Result {
	case ResultCodeCreated, ResultCodeExists, ResultCodeCommitted, ResultCodeAlreadyCommitted:
		return nil
	}
	return &NotDoneError{[]Uint128{id}, &RefusedError{
		Result:        r.Result,
		Reason:        cmp.Or(r.Reason, r.Result),
		RefusedBy:     r.RefusedBy,
		NewIDRequired: slices.Contains(resultsThatUseUpID, r.Result),
	}}
}

// invalid rejects a call that was not sent.
func invalid(ids []Uint128, detail string) error {
	return &NotDoneError{ids, &InvalidError{Problem{Detail: detail, Outcome: ProblemOutcomeNothingDone}}}
}

// unknown keeps only the text of a cause that claims that nothing was done, which holds for one attempt only.
func unknown(ids []Uint128, cause error) error {
	if notDone, ok := cause.(*NotDoneError); ok {
		cause = notDone.Err
	}
	if _, ok := errors.AsType[*InvalidError](cause); ok {
		cause = errors.New(cause.Error())
	}
	return &UnknownError{ids, cause}
}
