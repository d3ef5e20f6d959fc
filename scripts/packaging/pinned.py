"""pinned.py PACKAGE_RESOLVED BUILD_FOLDER...: fails unless the builds used the Swift packages in that file.

SwiftPM silently chooses other versions if it considers Package.resolved outdated. A release would then contain code
that its tests did not run.
"""

import json
import sys
from pathlib import Path


def revisions(state: Path) -> dict[str, str | None]:
    """The commit of each package that a build has checked out. An edited package has none."""
    return {
        package["packageRef"]["identity"]: package["state"].get("checkoutState", {}).get("revision")
        for package in json.loads(state.read_text())["object"]["dependencies"]
    }


def main(resolved: str, *folders: str) -> None:
    if not Path(resolved).is_file():
        sys.exit(f"error: {resolved} does not exist")
    pins = {pin["identity"]: pin["state"]["revision"] for pin in json.loads(Path(resolved).read_text())["pins"]}
    states = {folder: Path(folder, "workspace-state.json") for folder in folders}
    used = [
        (folder, name, revision)
        for folder, state in states.items()
        if state.exists()
        for name, revision in revisions(state).items()
    ]
    if not used:
        sys.exit(f"error: nothing was built in {' or '.join(folders)}")
    errors = [
        f"error: {folder} has {name} at {revision or 'a local path'}, but {resolved} has {pins.get(name, 'no version')}"
        for folder, name, revision in used
        if revision is None or revision != pins.get(name)
    ]
    if errors:
        sys.exit("\n".join(errors))
    print(f"all Swift packages have the versions in {resolved}")


if __name__ == "__main__":
    main(*sys.argv[1:])
