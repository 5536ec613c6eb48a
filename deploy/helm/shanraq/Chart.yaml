apiVersion: v2
name: shanraq
description: A highly available double-entry ledger, with its own PostgreSQL and etcd
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.30.0-0"
