package shanraq

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
)

func TestMain(m *testing.M) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "SHANRAQ_") {
			os.Unsetenv(name)
		}
	}
	m.Run()
}

var payment = NewTransfer{DebitAccountID: U128(1), CreditAccountID: U128(2), Amount: U128(5), Ledger: 1, Code: 1}

// scriptedNode answers with its steps in order, and then repeats the last one.
type scriptedNode struct {
	*httptest.Server
	mutex    sync.Mutex
	requests []string
}

func script(t *testing.T, steps ...http.HandlerFunc) (*Client, *scriptedNode) {
	node := &scriptedNode{}
	node.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		node.mutex.Lock()
		node.requests = append(node.requests, strings.TrimSpace(r.RequestURI+" "+string(body)))
		step := steps[min(len(node.requests), len(steps))-1]
		node.mutex.Unlock()
		step(w, r)
	}))
	t.Cleanup(node.Close)
	return Must(New(Options{Addresses: []string{node.URL}})), node
}

func (n *scriptedNode) received() []string {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	return n.requests
}

func respond(status int, body string, headers ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for i := 0; i < len(headers); i += 2 {
			w.Header().Set(headers[i], headers[i+1])
		}
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

func results(codes ...string) http.HandlerFunc {
	return respond(200, `{"results":[{"result":"`+strings.Join(codes, `"},{"result":"`)+`"}]}`)
}

func problem(status int, extra string) http.HandlerFunc {
	return respond(status, fmt.Sprintf(`{"status":%d,"outcome":"nothing_done"%s}`, status, extra))
}

func drop(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

// outcome lists every kind of error that err matches.
func outcome(err error) string {
	if err == nil {
		return "done"
	}
	var kinds []string
	if _, ok := errors.AsType[*UnknownError](err); ok {
		kinds = append(kinds, "unknown")
	}
	if _, ok := errors.AsType[*NotDoneError](err); ok {
		kinds = append(kinds, "not done")
	}
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		kinds = append(kinds, fmt.Sprint(refused.Reason, " ", refused.NewIDRequired))
	}
	if invalid, ok := errors.AsType[*InvalidError](err); ok {
		kinds = append(kinds, fmt.Sprint(invalid.Status))
	}
	return strings.Join(kinds, " ")
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
