#!/usr/bin/env bash
# Rewrites src/generated.ts from openapi/shanraq.json.
set -euo pipefail
cd "$(dirname "$0")"
[ -d node_modules ] || npm ci --no-audit --no-fund
types=$(python3 ../openapi_subset.py | node generate.js)
printf '%s\n' "$types" >src/generated.ts
