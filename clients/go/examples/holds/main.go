package main

import (
	"context"
	"fmt"

	"shanraq"
)

func main() {
	ctx := context.Background()
	client := shanraq.Must(shanraq.New(shanraq.Options{}))
	card := shanraq.Must(client.OpenAccount(ctx, "Anna Berg", "EUR", shanraq.AccountParts{OverdraftLimit: shanraq.U128(5000)}))
	shop := shanraq.Must(client.OpenAccount(ctx, "Alder Supplies", "EUR", shanraq.AccountParts{}))

	hold := shanraq.Must(client.Hold(ctx, shanraq.NewTransfer{
		DebitAccountID: card, CreditAccountID: shop, Amount: shanraq.U128(1250), Timeout: 86400,
	}))
	capture := shanraq.Must(client.Capture(ctx, shanraq.NewCapture{PendingID: hold, Amount: new(shanraq.U128(900))}))
	shanraq.Must(client.Refund(ctx, capture, shanraq.CreateRefund{Amount: shanraq.U128(400), Remittance: "Returned lamp"}))
	fmt.Println(shanraq.Must(client.Balance(ctx, shop)).Balance) // 500
}
