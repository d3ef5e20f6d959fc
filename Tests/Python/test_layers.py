"""The tables in Package.swift match the folders and the imports, and the imports respect the layers."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
MANIFEST = (ROOT / "Package.swift").read_text("utf-8")
IMPORT = re.compile(r"^(?:@\w+ )*(?:[a-z]+ )?import (?:[a-z]+ )?(\w+)", re.M)
TOOLCHAIN = {
    "Dispatch",
    "Foundation",
    "FoundationEssentials",
    "FoundationNetworking",
    "Glibc",
    "RegexBuilder",
    "Swift",
    "Synchronization",
    "Testing",
}


def table(root):
    """The folder of each target below `root`, from the top layer down, with the imports that its row declares."""
    text = re.search(rf"^let {root.lower()}: Layers = \[$(.*?)^\]", MANIFEST, re.M | re.S)[1]
    return {
        ROOT / root / layer / name: set(row.split())
        for layer, rows in re.findall(r'^    "([^"]+)": \[$(.*?)^    \]', text, re.M | re.S)
        for name, _, row in re.findall(r'"(\w+)": ("""|")([^"]*)\2', rows)
    }


def swift_files(folder):
    return [file for file in folder.rglob("*.swift") if "Fixtures" not in file.relative_to(folder).parts]


def imports(file):
    """A multiline string may contain the source of another program."""
    return set(IMPORT.findall(re.sub(r'(?s)""".*?"""', "", file.read_text("utf-8"))))


def folders(*patterns):
    """Git can leave empty folders behind when it moves their files."""
    found = (path for pattern in patterns for path in ROOT.glob(pattern))
    return {folder for folder in found if any(path.is_file() for path in folder.rglob("*"))}


SOURCES = table("Sources")
TESTS = table("Tests")
SYSTEM_LIBRARIES = {ROOT / "Sources" / path for path in re.findall(r'^ +system\("([^"]+)"', MANIFEST, re.M)}
LAYERS = list(dict.fromkeys(folder.parent.name for folder in SOURCES))
LAYER_OF = {folder.name: folder.parent.name for folder in [*SOURCES, *SYSTEM_LIBRARIES]}


def test_every_folder_is_a_target():
    assert folders("Sources/*/*") == {*SOURCES, *SYSTEM_LIBRARIES}
    assert folders("Tests/*Tests", "Tests/*/*Tests", "Tests/Support/*") == set(TESTS)


@pytest.mark.parametrize("rows", [SOURCES, TESTS], ids=["sources", "tests"])
def test_each_row_lists_exactly_the_imports(rows):
    wrong = {}
    for folder, declared in rows.items():
        used = {name for file in swift_files(folder) for name in imports(file)} - TOOLCHAIN - {folder.name}
        if used != declared:
            wrong[folder.name] = {"missing": used - declared, "unused": declared - used}
    assert wrong == {}


def test_no_module_imports_from_a_higher_layer():
    upward = [
        f"{folder.name} imports {name}"
        for folder, declared in SOURCES.items()
        for name in sorted(declared & LAYER_OF.keys())
        if LAYERS.index(LAYER_OF[name]) < LAYERS.index(folder.parent.name)
    ]
    assert upward == []


def test_each_test_target_is_named_after_a_module_and_is_in_its_layer():
    misplaced = [
        str(folder.relative_to(ROOT))
        for folder in TESTS
        if folder.parent.name != "Support" and folder.name != "SimulationTests"
        if not (match := re.fullmatch(r"(\w+?)(Integration)?Tests", folder.name))
        or LAYER_OF.get(match[1]) != folder.parent.name
    ]
    assert misplaced == []


def test_only_the_brokers_and_folders_named_rabbitmq_import_amqp():
    importers = [file.relative_to(ROOT) for file in swift_files(ROOT / "Sources") if "ChardAMQP" in imports(file)]
    assert importers
    assert [str(file) for file in importers if file.parts[1] != "Brokers" and "RabbitMQ" not in file.parts] == []


def test_the_images_build_context_has_every_target():
    """SwiftPM rejects a package in which the folder of any target is missing, even if it does not build that target."""
    admitted = re.findall(r"^!(.+)", (ROOT / ".dockerignore").read_text("utf-8"), re.M)
    paths = re.findall(r'\b(?:in|path): "((?:Examples|Benchmarks)/[^"]+)"', MANIFEST)
    links = [link.resolve().relative_to(ROOT) for link in ROOT.glob("Sources/**/*.lua") if link.is_symlink()]
    assert paths and links
    assert not [path for path in (*paths, *links) if not any(Path(path).is_relative_to(name) for name in admitted)]
