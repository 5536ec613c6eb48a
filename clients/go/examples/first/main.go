package main

import (
	"context"
	"fmt"

	"shanraq"
)

func main() {
	ctx := context.Background()
	client := shanraq.Must(shanraq.New(shanraq.Options{}))
	cash := shanraq.Must(client.OpenAccount(ctx, "Cash", "EUR", shanraq.AccountParts{Kind: shanraq.NewAccountKindAsset}))
	anna := shanraq.Must(client.OpenAccount(ctx, "Anna Berg", "EUR", shanraq.AccountParts{}))
	shanraq.Must(client.Transfer(ctx, shanraq.NewTransfer{
		DebitAccountID: cash, CreditAccountID: anna, Amount: shanraq.U128(1250), Remittance: "Deposit",
	}))
	fmt.Println(shanraq.Must(client.Balance(ctx, anna)).Balance) // 1250
	statement := shanraq.Must(client.Statement(ctx, anna, shanraq.QueryStatement{}))
	fmt.Println(statement.Entries[0].Remittance, statement.ClosingBalance) // Deposit 12.50
}
