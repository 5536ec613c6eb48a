#!/usr/bin/env bash
# Checks the library, installs it into a project under OUT, and builds OUT/driver and OUT/tutorial from that project.
set -euo pipefail
mkdir -p "${1:?usage: build.sh OUT}"
out=$(realpath "$1")
cd "$(dirname "$0")"

./generate.sh --check
gofmt -d . | { ! grep ''; }
go vet ./...
go run honnef.co/go/tools/cmd/staticcheck@v0.8.2 ./...
go test .

# A Go module is distributed as source, so the package is a copy without tests and tools.
rm -rf "$out/shanraq" "$out/project"
mkdir "$out/shanraq" "$out/project"
cp go.mod README.md ../../LICENSE ../../NOTICE ./*.go "$out/shanraq"
rm "$out"/shanraq/*_test.go
cp -r conformance examples "$out/project"

cd "$out/project"
echo "module application" >go.mod
go mod edit -go 1.27 -require shanraq@v0.0.0 -replace shanraq=../shanraq
go build -o "$out/driver" ./conformance
go build -o bin/ ./examples/...

cat >"$out/tutorial" <<'END'
#!/usr/bin/env bash
set -euo pipefail
for example in first outcomes holds paging events; do
  "$(dirname "$0")/project/bin/$example"
done
END
chmod +x "$out/tutorial"
