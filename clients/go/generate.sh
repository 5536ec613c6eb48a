#!/usr/bin/env bash
# Generates types.gen.go from the OpenAPI specification. With --check, fails if that file is stale.
set -euo pipefail
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT

python3 ../openapi_subset.py | python3 annotate.py >"$work/openapi.json"
go run github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.9.0 \
  -config oapi-codegen.yaml "$work/openapi.json" | sed '1,/^\/\/ Code generated/{/^\/\/ Code generated/!d;G}' >"$work/types.gen.go"

if [[ ${1-} != --check ]]; then
  cp "$work/types.gen.go" .
elif ! diff -u types.gen.go "$work/types.gen.go"; then
  echo "types.gen.go is stale; run clients/go/generate.sh" >&2
  exit 1
fi
