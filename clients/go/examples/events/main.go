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
	for event, err := range client.Events(ctx, shanraq.QueryEvents{}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(event.Type, event.Cursor)
		if event.Type == "hold.posted" {
			break
		}
	}
}
