#!/usr/bin/python3
"""Adds up test reports: count_tests.py [--skipped=PART...] [--strict] FOLDER STEP:STATUS:REASON...

Reads every JUnit report in FOLDER. Writes each test's duration to FOLDER/durations.tsv, and the CPU time of each end-to-end
test and file to FOLDER/cpu.tsv. Prints the slowest tests and files,
what was skipped, what ran again after a failure of Celery, what failed and, as the last line, "N passed, N failed[, N skipped]".
A step whose exit status is not 0 although no report of it names a failure counts as one failure of its own, and so does one
that ran no test at all. With --strict, so does a skipped test.
The exit status is 0 only when something passed and nothing failed.
"""
import argparse
import collections
import pathlib
import re
import sys
import xml.etree.ElementTree as ElementTree

#: How many of the slowest are named.
SLOWEST = 10
#: The reasons to skip that --strict accepts, because nothing that could be installed would let the test run.
INEVITABLE = re.compile("this user cannot create a memory cgroup|has no mirrored queues|the worker's Python has no cryptography")


def outcome(case):
    if case.find("failure") is not None or case.find("error") is not None:
        return "failed"
    return "skipped" if case.find("skipped") is not None else "passed"


def skip_reason(case: ElementTree.Element) -> str:
    skip = case.find("skipped")
    return (skip.get("message") or skip.text or "no reason given").strip()[:200]


def seconds(element: ElementTree.Element) -> float:
    return float(element.get("time") or 0)


def file_of(case: ElementTree.Element) -> str:
    """pytest's class name is FOLDER.FILE.CLASS, where folder and class are optional."""
    return re.sub(r"\.Test.*", "", case.get("classname", ""))


def why(case):
    """The first line that says why, short enough for a summary."""
    for part in case.findall("failure") + case.findall("error"):
        for line in (part.get("message") or part.text or "").splitlines():
            if line.strip():
                return ": " + line.strip()[:200]
    return ""


def write_times(path: pathlib.Path, times: list[tuple[float, str]]) -> None:
    path.write_text("".join(f"{time:.2f}\t{name}\n" for time, name in sorted(times)[::-1]))


def print_slowest(what: str, times: list[tuple[float, str]]) -> None:
    if len(times) > SLOWEST:
        print(f"the slowest {what}:", *(f"{time:7.1f} s  {name}" for time, name in sorted(times)[-SLOWEST:][::-1]), sep="\n")


def main(folder, steps, skipped_parts, is_strict):
    counts = {"passed": 0, "failed": 0, "skipped": 0}
    failed_in, ran, times, failures = set(), set(), [], []
    repeats = []
    files, skips = collections.Counter(), collections.Counter()
    cpu = collections.Counter()
    for report in sorted(pathlib.Path(folder).glob("*.xml")):
        try:
            tree = ElementTree.parse(report)
        except ElementTree.ParseError:
            continue                                          # cut off: its step has failed, and says so below
        step = report.name.split("-")[0].removesuffix(".xml")
        cases = [case for case in tree.iter("testcase") if case.get("name")]  # an interrupted test has none
        if cases:
            ran.add(step)
        if step.startswith("swift"):                                 # their own times include the wait for their turn
            times.append((sum(map(seconds, tree.iter("testsuite"))), f"the {len(cases)} Swift tests together"))
        else:
            times += [(seconds(case), f"{case.get('classname')}.{case.get('name')}") for case in cases]
            for case in cases:
                files[file_of(case)] += seconds(case)
        for case in cases:
            result = outcome(case)
            for note in case.iterfind("properties/property[@name='cpu']"):
                for name in file_of(case), f"{case.get('classname')}::{case.get('name')}":
                    cpu[name] += float(note.get("value"))
            for note in case.iterfind("properties/property[@name='repeated']"):
                repeats.append(f"{case.get('classname')}.{case.get('name')}: {note.get('value')[:200]}")
            if result == "skipped" and is_strict and not INEVITABLE.search(skip_reason(case)):
                counts["failed"] += 1
                failures.append(f"{case.get('classname')}.{case.get('name')}: did not run: {skip_reason(case)}")
                continue
            counts[result] += 1
            if result == "failed":
                failed_in.add(step)
                failures.append(f"{case.get('classname')}.{case.get('name')}{why(case)}")
            elif result == "skipped":
                skips[case.get("classname"), skip_reason(case)] += 1
    for step in steps:
        name, status, reason = step.split(":", 2)
        if status != "0" and (name not in failed_in or status == "124"):
            counts["failed"] += 1
            failures.append(f"{name}: {reason}")
        elif name not in ran and status == "0":
            counts["failed"] += 1
            failures.append(f"{name}: it ran no test")
    write_times(pathlib.Path(folder, "durations.tsv"), times)
    write_times(pathlib.Path(folder, "cpu.tsv"), [(time, name) for name, time in cpu.items()])
    print_slowest("tests", times)
    print_slowest("files", [(time, name) for name, time in files.items()])
    for part in [*skipped_parts, *(f"{count} of {name}: {reason}" for (name, reason), count in sorted(skips.items()))]:
        print(f"skipped: {part}")
    for repeat in repeats:
        print(f"repeated: {repeat}")
    for failure in failures:
        print(f"failed: {failure}")
    skipped = f", {counts['skipped']} skipped" if counts["skipped"] else ""
    print(f"{counts['passed']} passed, {counts['failed']} failed{skipped}")
    return 0 if counts["passed"] and not counts["failed"] else 1


if __name__ == "__main__":
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--skipped", action="append", default=[])
    parser.add_argument("--strict", action="store_true")
    parser.add_argument("folder")
    parser.add_argument("steps", nargs="*")
    arguments = parser.parse_args()
    sys.exit(main(arguments.folder, arguments.steps, arguments.skipped, arguments.strict))
