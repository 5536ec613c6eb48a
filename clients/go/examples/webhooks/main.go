package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"

	"shanraq"
)

func main() {
	secret := os.Getenv("WEBHOOK_SECRET")
	http.HandleFunc("POST /", func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 16<<20))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		events, err := shanraq.VerifyWebhook(r.Header, body, secret)
		if err != nil {
			http.Error(w, err.Error(), http.StatusUnauthorized)
			return
		}
		for _, event := range events {
			fmt.Println(event.ID, event.Type)
		}
	})
	log.Fatal(http.ListenAndServe("127.0.0.1:8080", nil))
}
