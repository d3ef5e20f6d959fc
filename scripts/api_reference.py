"""Builds the API reference of all libraries from the debug build and Sources/Chard.docc.

The DocC plugin documents one module at a time, but a user's `import` spans a dozen. So their symbols are merged here.
"""

import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
#: Together with what they re-export, these are all the products.
MODULES = ("ChardAITesting", "Cluster", "ProcessEngine")


def toolchain(module: str) -> tuple[Path, list[str]]:
    """The folder of the compiler, and the build's flags with which a module finds the others."""
    commands = re.findall(r"^    args: (\[.*\])$", (ROOT / ".build/debug.yaml").read_text("utf-8"), re.M)
    words = next(words for words in map(json.loads, commands) if words[1:3] == ["-module-name", module])
    flags = []
    for word, value in zip(words, words[1:], strict=False):
        if word in ("-Xcc", "-I", "-target", "-module-cache-path", "-swift-version"):
            flags += [word, value]
        elif word.startswith("-I/"):
            flags.append(word)
    return Path(words[0]).parent, flags


def extract(module: str, folder: Path) -> None:
    own = ",".join(path.name for path in ROOT.glob("Sources/*/*"))
    tools, flags = toolchain(module)
    options = ["-minimum-access-level", "public", "-skip-inherited-docs", "-skip-synthesized-members"]
    options += [f"-experimental-allowed-reexported-modules={own}", "-output-dir", str(folder)]
    subprocess.run([tools / "swift-symbolgraph-extract", "-module-name", module, *options, *flags], check=True)


def merge(folder: Path) -> dict[str, object]:
    """One graph of the module `Chard`, without the extensions of other packages' types."""
    own = {path.name for path in ROOT.glob("Sources/*/*")}
    files = [path for path in sorted(folder.iterdir()) if path.name.split(".")[0].split("@")[-1] in own]
    graphs = [json.loads(path.read_text("utf-8")) for path in files]
    symbols = {symbol["identifier"]["precise"]: symbol for graph in graphs for symbol in graph["symbols"]}
    types = {symbol["pathComponents"][0] for symbol in symbols.values() if len(symbol["pathComponents"]) == 1}
    symbols = {name: symbol for name, symbol in symbols.items() if symbol["pathComponents"][0] in types}
    for symbol in symbols.values():
        symbol.get("docComment", {}).pop("module", None)
    links = {json.dumps(link): link for graph in graphs for link in graph["relationships"] if link["source"] in symbols}
    return {
        "metadata": graphs[0]["metadata"],
        "module": {**graphs[0]["module"], "name": "Chard"},
        "symbols": list(symbols.values()),
        "relationships": list(links.values()),
    }


def main(archive: str) -> int:
    with tempfile.TemporaryDirectory() as parts, tempfile.TemporaryDirectory() as merged:
        for module in MODULES:
            extract(module, Path(parts))
        Path(merged, "Chard.symbols.json").write_text(json.dumps(merge(Path(parts))), "utf-8")
        options = ["--additional-symbol-graph-dir", merged, "--output-dir", archive, "--warnings-as-errors"]
        # Comments describe only the parameters that need it.
        options.append("--disable-parameters-and-returns-validation")
        docc = toolchain(MODULES[0])[0] / "docc"
        return subprocess.run([docc, "convert", ROOT / "Sources/Chard.docc", *options], check=False).returncode


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
