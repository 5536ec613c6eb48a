#!/usr/bin/env bash
# Checks, tests and installs the Java library, and builds OUT/driver and OUT/tutorial from the installed jar.
set -euo pipefail
mkdir -p "${1:?usage: build.sh OUT}"
out=$(realpath "$1")
cd "$(dirname "$0")"

# The optimizing compiler costs more than it saves in processes that live for seconds.
quick=-XX:TieredStopAtLevel=1
export MAVEN_OPTS="$quick ${MAVEN_OPTS:-}"

# Applications often choose Jackson's version. Compiling against the oldest supported series keeps newer methods out.
rm -rf target
mvn --batch-mode --quiet -Djackson.version=2.18.6 compile

rm -rf target "$out/project"
mvn --batch-mode --quiet spotless:check checkstyle:check install

mkdir "$out/project"
cp examples/pom.xml examples/*.java conformance/*.java "$out/project"
cd "$out/project"
mvn --batch-mode --quiet dependency:copy-dependencies
javac "-J$quick" -Xlint:all -Werror -cp 'target/dependency/*' -d target/classes ./*.java

launcher() {
    printf '#!/usr/bin/env bash\nset -e\nrun=(java %s -cp %q)\n%s\n' \
        "$quick" "$PWD/target/classes:$PWD/target/dependency/*" "$2" >"$out/$1"
    chmod +x "$out/$1"
}
launcher driver 'exec "${run[@]}" conformance.Driver'
launcher tutorial 'for program in FirstTransfer Outcomes Holds Paging Events; do "${run[@]}" "examples.$program"; done'
