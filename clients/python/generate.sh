#!/usr/bin/env bash
# Generates the models from the OpenAPI specification. With --check, fails if the committed ones are stale.
set -euo pipefail
cd "$(dirname "$0")"
source tools.sh

models=src/shanraq/models.py
generated=$(
  python ../openapi_subset.py | python prepare_schema.py |
    datamodel-codegen --input-file-type openapi --output-model-type pydantic_v2.BaseModel \
      --target-python-version 3.15 --enum-field-as-literal all --use-standard-collections --use-union-operator \
      --use-schema-description --use-field-description --formatters ruff-format \
      --custom-file-header '# Generated from openapi/shanraq.json by generate.sh. Do not edit.' |
    ruff check --quiet --fix-only --stdin-filename $models | ruff format --stdin-filename $models
)
if [ "${1:-}" != --check ]; then
  echo "$generated" >$models
elif ! diff -u $models - <<<"$generated"; then
  echo "$models is stale; run clients/python/generate.sh" >&2
  exit 1
fi
