package main

import (
	"context"
	"fmt"
	"log"

	"shanraq"
)

func main() {
	ctx := context.Background()
	client := shanraq.Must(shanraq.New(shanraq.Options{}))
	for transfer, err := range client.Transfers(ctx, shanraq.QueryTransfers{Order: shanraq.OrderOldestFirst}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(transfer.ID, transfer.Amount)
	}
}
