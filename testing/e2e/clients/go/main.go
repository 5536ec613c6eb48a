// Command wallet creates two accounts, sends the same transfer twice to show that it is applied once, and reads the balance.
// The client package, shanraq, is generated from /openapi.json by openapi-generator.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"

	"wallet/shanraq"
)

func main() {
	configuration := shanraq.NewConfiguration()
	configuration.Servers = shanraq.ServerConfigurations{{URL: os.Args[1]}}
	if key := ledgerKey(); key != "" {
		configuration.AddDefaultHeader("Authorization", "Bearer "+key)
	}
	ledger := shanraq.NewAPIClient(configuration).DefaultAPI
	ctx := context.Background()

	bank := shanraq.NewAccount{Id: shanraq.PtrString("101"), Ledger: shanraq.PtrInt64(1), Code: shanraq.PtrInt32(1)}
	wallet := shanraq.NewAccount{
		Id: shanraq.PtrString("102"), Ledger: shanraq.PtrInt64(1), Code: shanraq.PtrInt32(10),
		Flags:    []string{"debits_must_not_exceed_credits"},
		Metadata: map[string]any{"customer": "K-17"},
	}
	accounts := shanraq.CreateAccounts{Accounts: []shanraq.NewAccount{bank, wallet}}
	opened, _, err := ledger.CreateAccounts(ctx).CreateAccounts(accounts).Execute()
	expect(err, len(opened.GetResults()) == 2 && opened.Results[1].Result == "created", opened)

	payment := shanraq.NewTransfer{
		DebitAccountId: bank.Id, CreditAccountId: wallet.Id, Amount: "1250",
		Ledger: shanraq.PtrInt64(1), Code: shanraq.PtrInt32(100),
	}
	for _, expected := range []string{"created", "exists"} {
		transfers := shanraq.CreateTransfers{Transfers: []shanraq.NewTransfer{payment}}
		paid, _, err := ledger.CreateTransfers(ctx).IdempotencyKey("go-1").CreateTransfers(transfers).Execute()
		expect(err, paid != nil && paid.Results[0].Result == expected, paid)
	}

	balance, _, err := ledger.GetAccountBalance(ctx, "102").Execute()
	expect(err, balance != nil && balance.CreditsPosted == "1250", balance)
	fmt.Println("Go: the wallet holds", balance.CreditsPosted)
}

// ledgerKey returns the API key, or "" if none is set. A ledger with authentication disabled needs no key.
func ledgerKey() string {
	file := os.Getenv("SHANRAQ_KEY_FILE")
	if file == "" {
		return os.Getenv("SHANRAQ_KEY")
	}
	text, err := os.ReadFile(file)
	if err != nil {
		log.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

func expect(err error, ok bool, response any) {
	if err != nil || !ok {
		log.Fatalf("%v: %+v", err, response)
	}
}
