# Sourced by the other scripts. Installs the pinned tools into .venv, and puts them on PATH.
if ! cmp -s requirements-dev.txt .venv/requirements-dev.txt; then
  python3 -m venv --clear .venv
  .venv/bin/python -m pip install --quiet --disable-pip-version-check --no-compile -r requirements-dev.txt
  cp requirements-dev.txt .venv/
fi
PATH="$PWD/.venv/bin:$PATH"
