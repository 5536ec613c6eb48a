#!/usr/bin/env bash
# Checks the library and the example application, builds the wheel, and installs it under OUT.
set -euo pipefail
mkdir -p "${1:?usage: build.sh OUT}"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")"
source tools.sh

./generate.sh --check
application=../../examples/marketplace
ruff format --config pyproject.toml --check . $application
ruff check --config pyproject.toml . $application
mypy src tests examples recipes conformance prepare_schema.py $application
pytest --quiet

rm -rf "$out/dist" "$out/examples"
pip() { python -m pip --quiet --disable-pip-version-check "$@"; }
pip wheel --no-build-isolation --no-deps --wheel-dir "$out/dist" .
python -m venv --clear --without-pip "$out/venv"
pip --python "$out/venv/bin/python" install --constraint requirements-dev.txt "$out"/dist/*.whl
cp -r examples conformance/*.py "$out/"

cat >"$out/driver" <<'END'
#!/bin/sh
out=$(dirname "$0")
exec "$out/venv/bin/python" "$out/driver.py" "$@"
END
cat >"$out/driver-asyncio" <<'END'
#!/bin/sh
exec "$(dirname "$0")/driver" --asyncio
END
cat >"$out/tutorial" <<'END'
#!/bin/sh
set -e
out=$(dirname "$0")
for program in first_transfer outcomes holds paging events concurrent_transfers; do
  "$out/venv/bin/python" "$out/examples/$program.py"
done
END
chmod +x "$out/driver" "$out/driver-asyncio" "$out/tutorial"
