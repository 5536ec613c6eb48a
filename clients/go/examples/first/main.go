package main

import (
	"context"
	"fmt"

	"shanraq"
)

func main() {
	ctx := context.Background()
	client := shanraq.Must(shanraq.New(shanraq.Options{}))
	bank := shanraq.Must(client.CreateAccount(ctx, shanraq.NewAccount{Ledger: 978, Code: 10}))
	anna := shanraq.Must(client.CreateAccount(ctx, shanraq.NewAccount{Ledger: 978, Code: 20}))
	shanraq.Must(client.Transfer(ctx, shanraq.NewTransfer{
		DebitAccountID: bank, CreditAccountID: anna, Amount: shanraq.U128(1250), Ledger: 978, Code: 1,
	}))
	fmt.Println(shanraq.Must(client.Balance(ctx, anna)).Balance) // 1250
}
