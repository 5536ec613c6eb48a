apiVersion: v2
name: shanraq-cards
description: Shanraq's card vault, on a PostgreSQL database of yours
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.30.0-0"
