"""Compiles the manual's Swift, and checks its commands against the programs that they call."""
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from conftest import CHARD
from support.services import ROOT
from test_docs import PAGES

pytestmark = pytest.mark.chard
BUILD = ROOT / ".build" / "debug.yaml"


class Example:
    """A block of code and its location."""

    def __init__(self, page: Path, line: int, text: str) -> None:
        self.page = page
        self.line = line
        self.text = text
        self.place = f"{page.relative_to(ROOT)}:{line}"


def blocks(language: str) -> list[Example]:
    found = []
    for page in PAGES:
        text = page.read_text("utf-8")
        for block in re.finditer(rf"^```{language}\n(.*?)^```", text, re.M | re.S):
            found.append(Example(page, text.count("\n", 0, block.start(1)) + 1, block[1]))
    return found


# Swift


def build_command(module: str) -> list[str]:
    commands = re.findall(r"^    args: (\[.*\])$", BUILD.read_text("utf-8"), re.M)
    return next(words for words in map(json.loads, commands) if words[1:3] == ["-module-name", module])


def flags(module: str) -> tuple[Path, list[str]]:
    """The compiler, and the build's flags with which the module finds other modules."""
    words = build_command(module)
    kept = []
    for word, value in zip(words, words[1:], strict=False):
        if word in ("-Xcc", "-I", "-target", "-module-cache-path", "-swift-version"):
            kept += [word, value]
        elif word.startswith("-I/"):
            kept.append(word)
    return Path(words[0]), kept


def run(*words: str | Path) -> None:
    done = subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    assert done.returncode == 0, done.stdout[-6000:]


def swiftc(package: str, *words: str | Path) -> None:
    # Only the executable depends on all the C modules that the examples need.
    compiler, known = flags("ChardCLI")
    run(compiler, *known, "-enable-upcoming-feature", "MemberImportVisibility", "-package-name", package,
        "-parse-as-library", "-suppress-warnings", *words)


def in_its_place(example: Example, number: int) -> str:
    """Wraps an example as a file: programs unchanged, members in a type, statements in a function."""
    text = example.text
    imports = "".join(f"{line}\n" for line in re.findall(r"^(?:@testable )?import (?!math_worker).*", text, re.M))
    text = re.sub(r"^(@testable )?import .*", "", text, flags=re.M).replace("@main ", "")
    if not imports and not text.startswith("static "):
        function = f"func example{number}(celery: Celery, context: TaskContext, task: Append) async throws"
        before = f"{function} {{"
        after = "}"
    else:
        before = f"struct Example{number} {{"
        after = "}"
    where = f'#sourceLocation(file: "{example.page}", line: {example.line})'
    return f"{imports or 'import ChardAI'}\n{before}\n{where}\n{text}\n#sourceLocation()\n{after}\n"


@pytest.mark.skipif(not BUILD.exists(), reason="nothing was built here")
def test_swift_is_compiled(tmp_path: Path) -> None:
    """All but manifests: Tests/Deployment/test_dependency.py builds the package that they make."""
    words = build_command("ChardCLI")
    package = words[words.index("-package-name") + 1]
    for folder in (ROOT / "Sources/Worker/ChardTesting", ROOT / "Sources/AI/ChardAITesting"):
        own = ["-enable-upcoming-feature", "NonisolatedNonsendingByDefault"] if folder.name == "ChardTesting" else []
        swiftc(package, "-emit-module", "-module-name", folder.name, "-I", tmp_path, "-emit-module-path",
               tmp_path / f"{folder.name}.swiftmodule", *own, *folder.rglob("*.swift"))
    files = []
    for number, example in enumerate(blocks("swift")):
        if "import PackageDescription" not in example.text and not example.text.lstrip().startswith(".testTarget("):
            files.append(tmp_path / f"example{number}.swift")
            files[-1].write_text(in_its_place(example, number), "utf-8")
    assert len(files) >= 9
    files.append(Path(__file__).with_name("examples.swift"))
    swiftc("examples", "-typecheck", "-I", tmp_path, *files)


@pytest.mark.parametrize("module",
                         ["CeleryWorker", "ChardAI", "ChardTesting", "Cluster", "ProcessEngine",
                          "ChardDurableProcesses"])
def test_documentation_has_no_warning(module: str, tmp_path: Path) -> None:
    """Builds the public products' documentation as `swift package generate-documentation` does."""
    if not (ROOT / ".build" / "debug" / "Modules" / f"{module}.swiftmodule").exists():
        pytest.skip(f"{module} was not built here")
    compiler, known = flags(module)
    run(compiler.with_name("swift-symbolgraph-extract"), "-module-name", module, "-minimum-access-level", "public",
        "-skip-inherited-docs", "-emit-extension-block-symbols", "-output-dir", tmp_path, *known)
    run(compiler.with_name("docc"), "convert", "--additional-symbol-graph-dir", tmp_path, "--fallback-display-name",
        module, "--output-dir", tmp_path / "archive", "--analyze", "--warnings-as-errors",
        "--no-transform-for-static-hosting")


@pytest.mark.skipif(not (ROOT / ".build/debug/Modules/ChardAITesting.swiftmodule").exists(), reason="not built here")
def test_the_catalogue_has_no_warning_and_a_topic_for_every_symbol(tmp_path: Path) -> None:
    run(sys.executable, ROOT / "scripts/api_reference.py", tmp_path / "archive")
    sections = json.loads((tmp_path / "archive/data/documentation/chard.json").read_text("utf-8"))["topicSections"]
    assert sections[0]["title"] == "Writing tasks"
    assert [section["identifiers"] for section in sections if section.get("generated")] == []


# Commands

#: Blocks that are not shell commands: Redis ACLs, SQL, Consul rules, configuration and output.
OTHER_TEXT = re.compile(r"(ACL|CREATE|GRANT|\w+_prefix|quorum_queue\.|minute) ?")
#: Other programs. Their arguments are checked only if they name files of this repository.
OTHERS = {"apt", "cd", "curl", "docker", "eval", "git", "install", "rabbitmqctl", "set", "sudoedit", ".", "swift",
          "systemctl", "pip", "celery", "python", ".run/venv/bin/python", "kill", "cat", "mkdir", "export", "helm",
          "journalctl", "kubectl", "redis-cli", "sleep", "ls", "ollama", "./renew-certificate", "cp", "npm", "node"}
PUNCTUATION = set("();<>|&")


def shell_lines() -> list[Example]:
    found = []
    for page in PAGES:
        fenced = listed = False
        before = ""
        for number, line in enumerate(page.read_text("utf-8").splitlines(), 1):
            if line.startswith("```"):
                fenced = not fenced
            elif fenced and line.startswith("$ "):
                found.append(Example(page, number, line[2:]))
            elif not fenced and line.startswith("    ") and (not before or listed) and not OTHER_TEXT.match(line[4:]):
                listed = True
                found.append(Example(page, number, line[4:]))
            else:
                listed = False
            before = line
    return found


def named_commands() -> list[Example]:
    """`chard …`, `make …` and `scripts/…` within a sentence."""
    found = []
    for page in PAGES:
        for number, line in enumerate(page.read_text("utf-8").splitlines(), 1):
            named = re.findall(r"`((?:chard|make) [^`]*|scripts/[^`]*)`", line)
            found += [Example(page, number, text.replace("[=SECONDS]", "")) for text in named]
    return found


def commands(line: str) -> list[list[str]]:
    """The words of each command, including those in `$(…)`, without leading variable assignments."""
    lexer = shlex.shlex(line, posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    found: list[list[str]] = [[]]
    for word in lexer:
        if word == ">":
            next(lexer)                                                  # the file is not a command
        elif set(word) <= PUNCTUATION:
            found.append([])
        elif found[-1] or not re.match(r"[A-Z_]+=", word):
            found[-1].append(word)
        for inner in re.findall(r"\$\((.*?)\)", word):
            found += commands(inner)
    found = [words[3 if words[1] == "-u" else 1:] if words[:1] == ["sudo"] else words for words in found]
    return [words for words in found if words]


@pytest.fixture(scope="module")
def program() -> dict[str, Any]:
    """The description that `chard` gives of its command line."""
    output = subprocess.run([CHARD, "--experimental-dump-help"], capture_output=True, text=True, check=True).stdout
    return json.loads(output)["command"]


def arguments(command: dict[str, Any]) -> dict[str, dict[str, Any]]:
    return {("--" if name["kind"] == "long" else "-") + name["name"]: one
            for one in command.get("arguments", []) for name in one.get("names", [])}


def mistake(command: dict[str, Any], words: list[str]) -> str | None:
    """The problems of a command line, which is not run."""
    while inner := {one["commandName"]: one for one in command.get("subcommands", [])}:
        name = words[0] if words and words[0] in inner else command.get("defaultSubcommand")
        if name is None:
            break
        command = inner[name]
        words = words[1:] if name in words[:1] else words
    known = arguments(command)
    given = 0
    while words:
        name, equals, _ = words.pop(0).partition("=")
        if not name.startswith("-"):
            given += 1
        elif (option := known.get(name) or known.get(name[:2])) is None:
            return f"{command['commandName']} has no option {name}"
        elif option["kind"] == "option" and name in known and not equals and name != "--wait":
            words = words[1:]                                            # its value
    wanted = [one for one in command.get("arguments", []) if one["kind"] == "positional"]
    if given > len(wanted) and not any(one["isRepeating"] for one in wanted):
        return f"{command['commandName']} takes no such words"
    return None


def check(program: dict[str, Any], words: list[str]) -> str | None:
    name = words[0]
    makefile = (ROOT / "Makefile").read_text("utf-8")
    if name in ("chard", ".build/debug/chard"):
        leading = ("-A", "-b", "--config") if words[1:2] == ["-A"] else ("-b",)      # as in Celery, before the command
        words = words[1:]
        while words[:1] and words[0] in leading:
            words = words[2:]
        if words[:1] == ["--generate-completion-script"]:                # built into the parser, which does not list it
            return None if words[1:] in (["bash"], ["zsh"], ["fish"]) else "no such shell"
        return mistake(program, words)
    if words[:2] == ["swift", "run"]:                                    # a custom worker takes the same options
        return mistake(program, ["worker", *words[3:]])
    if name == "make":
        wrong = [word for word in words[1:] if not re.search(
            rf"\$\({word.partition('=')[0]}\)" if "=" in word else rf"^{re.escape(word)}:", makefile, re.M)]
        return f"make has no {wrong[0]}" if wrong else None
    if name == "systemctl":
        units = [f"{word.partition('@')[0]}{'@' if '@' in word else ''}.service" for word in words if "chard" in word]
        return next((unit for unit in units if not (ROOT / "deploy/package/units" / unit).exists()), None)
    files = [word for word in words if re.match(r"(deploy|scripts|docs|Examples|Tests)/|[\w-]+\.yml$", word)]
    if missing := [file for file in files if not (ROOT / file).exists() and "/secrets/" not in file]:
        return f"there is no {missing[0]}"
    if name in files:
        if not os.access(ROOT / name, os.X_OK):
            return f"{name} is no program"
        if len(words) > 1 and not re.search(rf"(?<!\w){re.escape(words[1])}\b", (ROOT / name).read_text("utf-8")):
            return f"{name} knows no {words[1]}"
        return None
    return None if name in OTHERS else f"what is {name}?"


def test_commands_are_there(program: dict[str, Any]) -> None:
    examples = [*shell_lines(), *named_commands()]
    assert len(examples) > 80
    wrong = [f"{example.place}: {problem}" for example in examples for words in commands(example.text)
             if (problem := check(program, words))]
    assert not wrong


def help_examples(command: dict[str, Any]) -> list[str]:
    lines = command.get("discussion", "").partition("EXAMPLES:\n")[2].partition("\n\n")[0].splitlines()
    return lines + [line for one in command.get("subcommands", []) for line in help_examples(one)]


def test_examples_in_the_help_parse(program: dict[str, Any]) -> None:
    assert [one["commandName"] for one in program["subcommands"] if not help_examples(one)] == ["help"]
    lines = help_examples(program)
    assert not [line for line in lines if len(line) >= 80], "a wrapped example cannot be pasted"
    assert not [f"{line}: {problem}" for line in lines for words in commands(line)
                if (problem := check(program, words))]


def test_the_reference_of_commands_is_current() -> None:
    done = subprocess.run([ROOT / "scripts/commands.py", CHARD], capture_output=True, encoding="utf-8", check=False)
    assert done.returncode == 0, done.stderr
    page = (ROOT / "docs/reference/command-line.md").read_text("utf-8")
    assert page == done.stdout, "run  scripts/commands.py .build/debug/chard >docs/reference/command-line.md"


@pytest.mark.parametrize(("line", "right"), [
    ("chard call x --args '[1]' --wait=3", True), ("chard call x --arguments '[1]'", False), ("chard cal x", False),
    ("chard -A proj beat list", True), ("chard -A proj cal x", False),
    ("chard beat list --json", True), ("chard beat show", False), ("make test TESTS=x", True), ("make tests", False),
    ("make test WORDS=x", False), ("scripts/install today", True), ("scripts/install tomorrow", False),
    ("eval \"$(scripts/swarms up)\"", False), ("sudo systemctl start chard-workers@a", False),
])
def test_mistakes_are_seen(program: dict[str, Any], line: str, right: bool) -> None:
    assert right == (not [problem for words in commands(line) if (problem := check(program, words))])


def test_shell_can_be_parsed() -> None:
    text = "\n".join(example.text for example in shell_lines())
    done = subprocess.run([shutil.which("bash") or "sh", "-n"], input=text, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
