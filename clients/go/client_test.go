package shanraq

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheKeyFileIsReadAgain(t *testing.T) {
	headers := make(chan string, 1)
	_, node := script(t, func(w http.ResponseWriter, r *http.Request) {
		headers <- r.Header.Get("Authorization")
		results("created")(w, r)
	})
	file := filepath.Join(t.TempDir(), "key")
	equal(t, os.WriteFile(file, []byte("initial"), 0o600), nil)
	t.Setenv("SHANRAQ_ADDRESS", strings.TrimPrefix(node.URL, "http://"))
	t.Setenv("SHANRAQ_KEY_FILE", file)
	client := Must(New(Options{}))
	equal(t, os.WriteFile(file, []byte("\ufeff rotated\r\n"), 0o600), nil)
	Must(client.Transfer(t.Context(), payment))
	equal(t, <-headers, "Bearer rotated")
}

func TestBadOptionsAreRefusedWithoutShowingSecrets(t *testing.T) {
	for _, options := range []Options{
		{Addresses: []string{"http://user:hunter2@127.0.0.1:1"}},
		{Addresses: []string{"ftp://127.0.0.1:1"}},
		{Addresses: []string{""}},
		{Key: "hunter2\nmore"},
		{KeyFile: filepath.Join(t.TempDir(), "absent")},
		{CertificateFile: "without-a-key.pem"},
		{Deadline: -1},
	} {
		if _, err := New(options); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%+v: got %v", options, err)
		}
	}
	options := Options{Key: "hunter2"}
	printed := fmt.Sprintf("%+v %#v %+v", options, options, Must(New(options)))
	equal(t, strings.Contains(printed, "hunter2"), false)
}

func TestOnlyTheConfiguredCAIsTrusted(t *testing.T) {
	server := httptest.NewUnstartedServer(results("created"))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	options := Options{Addresses: []string{server.URL}}
	_, err := Must(New(options)).Transfer(t.Context(), payment)
	equal(t, outcome(err), "not done")

	options.CAFile = filepath.Join(t.TempDir(), "ca.pem")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	equal(t, os.WriteFile(options.CAFile, certificate, 0o600), nil)
	_, err = Must(New(options)).Transfer(t.Context(), payment)
	equal(t, outcome(err), "done")
}

func TestNumbersAndMetadataAreSentExactly(t *testing.T) {
	metadata := `{"n":12345678901234567890.10,"a":"<&>"}`
	body := Must(encode(NewTransfer{Amount: maxUint128, UserData64: 1<<64 - 1, Metadata: json.RawMessage(metadata)}))
	equal(t, string(body), `{"amount":"340282366920938463463374607431768211455","metadata":`+metadata+
		`,"user_data_64":"18446744073709551615"}`)
	_, err := encode(NewTransfer{Metadata: json.RawMessage("{")})
	equal(t, strings.Contains(fmt.Sprint(err), "Metadata"), true)
	for _, text := range []string{"", "-1", "1.5", "1e3", "0x10", "340282366920938463463374607431768211456"} {
		if n, err := ParseUint128(text); err == nil {
			t.Errorf("%q was read as %v", text, n)
		}
	}
}

func TestUnknownFieldsAndFlagsStayReadable(t *testing.T) {
	body := `{"id":"1","balance":"-340282366920938463463374607431768211455","flags":["novel"],"extra":1}`
	client, _ := script(t, respond(200, body))
	account := Must(client.GetAccount(t.Context(), U128(1)))
	equal(t, account.Balance.String(), "-"+maxUint128.String())
	equal(t, account.Flags[0], "novel")
	equal(t, string(account.Raw), body)
}

func TestPagingContinuesPastAnEmptyPage(t *testing.T) {
	client, node := script(t,
		respond(200, `{"transfers":[],"next_page":"t1.5"}`), respond(200, `{"transfers":[{"id":"7"},{"id":"8"}]}`))
	var ids []Uint128
	for transfer, err := range client.AccountTransfers(t.Context(), U128(1), QueryAccountTransfers{Debits: new(false), Limit: 2}) {
		ids = append(ids, Must(transfer, err).ID)
	}
	equal(t, fmt.Sprint(ids), "[7 8]")
	equal(t, node.received()[1], "/v1/accounts/1/transfers?debits=false&limit=2&page=t1.5")
}
