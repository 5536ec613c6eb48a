#!/usr/bin/env python3
"""Runs the conformance suite for client libraries against real nodes."""

import argparse
import importlib
import random
import re
import sys
import tempfile
import time
import traceback
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from nodes import CheckError
from scenario import CASES, Bench, Case, Library, Scenario, Setup
from skips import OVER_REST, SKIPPED


class Run:
    """One library's run through the suite."""

    def __init__(self, library: Library, options: argparse.Namespace) -> None:
        self.library = library
        self.options = options
        self.verdicts: list[str] = []

    def run(self, cases: list[Case]) -> bool:
        started = time.monotonic()
        skipped = SKIPPED.get(self.library.name, {})
        by_setup: dict[Setup, list[Case]] = {}
        for case in cases:
            if case.__name__ in skipped:
                self._report("skipped", case.__name__, skipped[case.__name__])
            else:
                by_setup.setdefault(CASES[case], []).append(case)
        heavy = {setup: by_setup.pop(setup) for setup in list(by_setup) if setup.is_heavy}
        # Most cases spend their time waiting, so the setups run side by side.
        with ThreadPoolExecutor(len(by_setup) or 1) as pool:
            list(pool.map(self._run_setup, by_setup, by_setup.values()))
        for setup, its_cases in heavy.items():
            self._run_setup(setup, its_cases)
        counts = Counter(self.verdicts)
        print(
            f"{self.library.name}: {counts['passed']} passed, {counts['FAILED']} failed, {counts['skipped']} skipped"
            f" in {time.monotonic() - started:.1f} s with --seed {self.options.seed}"
        )
        return not counts["FAILED"]

    def _run_setup(self, setup: Setup, cases: list[Case]) -> None:
        with (
            tempfile.TemporaryDirectory(prefix="shanraq-conformance-") as directory,
            ExitStack() as node_cleanup,
        ):
            node = setup.node(self.options.binary.resolve(), Path(directory))
            node_cleanup.callback(node.stop)
            node.start()
            bench_cleanup = node_cleanup.enter_context(ExitStack())
            bench = None
            for case in cases:
                bench = bench or Bench(self.library, setup, node, bench_cleanup)
                if not self._run_case(case, bench, is_last=case is cases[-1]):
                    bench_cleanup.close()
                    bench = None

    def _run_case(self, case: Case, bench: Bench, *, is_last: bool) -> bool:
        started = time.monotonic()
        try:
            with ExitStack() as cleanup:
                scenario = Scenario(bench, self.options.seed, cleanup)
                if self.library.speaks_grpc and case.__name__ in OVER_REST:
                    scenario.use_new_driver(CONFORMANCE_REST="1")
                scenario.settle()
                case(scenario)
                scenario.check()
            if is_last:
                bench.driver.finish()
        except CheckError as error:
            frames = [
                frame for frame in traceback.extract_tb(error.__traceback__) if frame.name == case.__name__
            ]
            place = "".join(f" ({Path(frame.filename).name}:{frame.lineno})" for frame in frames)
            self._report("FAILED", case.__name__, f"{error}{place}")
        except KeyError, TypeError, ValueError:
            self._report(
                "FAILED", case.__name__, f"a response breaks the driver protocol\n{traceback.format_exc()}"
            )
        else:
            self._report("passed", case.__name__, f"{time.monotonic() - started:.1f} s")
            return True
        return False

    def _report(self, verdict: str, name: str, detail: str) -> None:
        self.verdicts.append(verdict)
        if verdict != "passed" or self.options.verbose:
            print(f"{self.library.name}: {verdict} {name}: {detail}\n", end="", flush=True)


def parse_library(text: str) -> Library:
    name, _, program = text.partition("=")
    if not Path(program).is_file():
        raise argparse.ArgumentTypeError(f"{text} is not NAME=PROGRAM with an existing program")
    return Library(name, Path(program).absolute())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=Path, required=True, help="the shanraq binary")
    parser.add_argument(
        "--driver",
        type=parse_library,
        action="append",
        required=True,
        metavar="NAME=PROGRAM",
        help="may be repeated",
    )
    parser.add_argument("--only", default="", metavar="REGEX", help="run only the cases whose names match")
    parser.add_argument("--skip", default="^$", metavar="REGEX", help="leave out the cases whose names match")
    parser.add_argument("--seed", type=int, default=random.randrange(2**32), help="orders the random faults")
    parser.add_argument(
        "--verbose", action="store_true", help="also list the cases that pass, with their times"
    )
    options = parser.parse_args()

    for module in sorted(Path(__file__).parent.glob("cases_*.py")):
        importlib.import_module(module.stem)
    names = {case.__name__: case for case in CASES}
    if stale := {name for skipped in SKIPPED.values() for name in skipped} - names.keys():
        parser.error(f"skips.py names cases that do not exist: {sorted(stale)}")
    cases = [
        case
        for name, case in names.items()
        if re.search(options.only, name) and not re.search(options.skip, name)
    ]
    if not cases:
        parser.error("no case is selected")
    passed = [Run(library, options).run(cases) for library in options.driver]
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
