"""Each Redis script is a `.lua` file that its module compiles in or its package reads."""

import re
from pathlib import Path

import pytest
from support import ROOT

PYTHON_FOLDER = ROOT / "python/chard_worker/_common/lua"
SWIFT_FOLDERS = sorted(ROOT.glob("Sources/*/*/Lua"))


def names_in(folder: Path) -> set[str]:
    return {path.stem for path in folder.glob("*.lua")}


def included_names(folder: Path) -> set[str]:
    text = "\n".join(path.read_text() for path in folder.glob("*.lua"))
    return set(re.findall(r"(?m)^ *-- include: (.*)$", text))


def test_the_manifest_lists_every_file():
    table = (ROOT / "Package.swift").read_text().partition("let luaFiles")[2].partition("\n]\n")[0]
    listed = {module: set(names.split()) for module, names in re.findall(r'"(\w+)": "+([^"]*)"', table)}

    assert listed == {folder.parent.name: names_in(folder) for folder in SWIFT_FOLDERS}
    assert {path.parent for path in ROOT.glob("Sources/**/*.lua")} == set(SWIFT_FOLDERS)


@pytest.mark.parametrize("folder", SWIFT_FOLDERS, ids=lambda folder: folder.parent.name)
def test_a_module_uses_its_files_and_offers_those_that_they_include(folder):
    swift = "\n".join(path.read_text() for path in folder.parent.rglob("*.swift"))
    offered = set(re.findall(r'"(\w+)": PackageResources\.\1_lua', swift))
    # `LuaLibrary.standard` offers the clock, and the broker fills in its settings first.
    offered |= {"clock"} | (names_in(folder) & {"settings"})

    assert included_names(folder) <= offered
    assert set(re.findall(r"PackageResources\.(\w+)_lua", swift)) == names_in(folder)


def test_the_package_has_the_files_that_its_scripts_include():
    assert included_names(PYTHON_FOLDER) <= names_in(PYTHON_FOLDER)


def test_links_lead_to_the_file_of_the_same_name_in_the_package():
    links = [path for path in ROOT.glob("Sources/**/*.lua") if path.is_symlink()]
    assert links and all(link.samefile(PYTHON_FOLDER / link.name) for link in links)


def test_no_script_is_a_string_in_other_code():
    lua = re.compile(r"\bredis\.(p?call|acl_check_cmd)\(|\b(KEYS|ARGV)\[")
    paths = [*ROOT.glob("Sources/**/*.swift"), *ROOT.glob("python/chard_worker/**/*.py")]
    assert [str(path.relative_to(ROOT)) for path in paths if lua.search(path.read_text())] == []
