package main

import (
	"context"
	"errors"
	"fmt"
	"log"

	"shanraq"
)

func main() {
	ctx := context.Background()
	client := shanraq.Must(shanraq.New(shanraq.Options{}))
	shop := shanraq.Must(client.OpenAccount(ctx, "Alder Supplies", "EUR", shanraq.AccountParts{}))
	anna := shanraq.Must(client.OpenAccount(ctx, "Anna Berg", "EUR", shanraq.AccountParts{}))

	// Store the id with the order before the first attempt, so that a retry after a crash can use it.
	id := shanraq.Must(client.NewIDBeside(ctx, anna))
	_, err := client.Transfer(ctx, shanraq.NewTransfer{
		ID: id, DebitAccountID: anna, CreditAccountID: shop, Amount: shanraq.U128(500),
	})
	if err == nil {
		fmt.Println("paid")
	} else if refused, ok := errors.AsType[*shanraq.RefusedError](err); ok {
		fmt.Println("refused:", refused.Reason) // refused: exceeds_credits
	} else if unknown, ok := errors.AsType[*shanraq.UnknownError](err); ok {
		log.Fatalln("send the transfer again with the id", unknown.IDs[0])
	} else {
		log.Fatalln("nothing was booked:", err)
	}
}
